// Package web serves a node's HTTP port: the JSON API, health checks and the OpenAPI document. It
// also routes requests to the WebSocket API (package ws) and the dashboard (package ui).
//
// A file's prefix names its group:
//
//	api      lock operations, operators' actions, the WebSocket and tunnel handshakes, OpenAPI
//	view     read-only queries and health checks, with the bodies of their responses
//	auth     auth tokens, the dashboard's sign-in and cookie, and the Host, Origin and CORS checks
//	conn     connections: the listener, TLS, the client's address, timeouts and limits
//	standby  what a standby does with a request: redirect, forward or relay it
//
// The files without a prefix build the server and its router.
//
// Requests from peers are dispatched first (conn_peers.go). Every other request goes through these
// steps (routes.go):
//
//  1. logging, panic recovery, the body deadline and security headers;
//  2. checks of the forwarding signature, the limit per address, Host, Origin and auth token;
//  3. on a standby, a redirect or forward to the active node (standby.go);
//  4. parsing, by the endpoint's schema (package params);
//  5. the handler, which opens a node session for the request;
//  6. reply.Send, which writes the result as JSON or text.
//
// api_acquire.go shows the last three steps for a request that may wait.
package web
