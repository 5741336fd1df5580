// Package web serves a node's HTTP port: the JSON API, health checks and the OpenAPI document. It
// also routes requests to the WebSocket API (package ws) and the dashboard (package ui).
//
// Requests from peers are dispatched first (peerconns.go). Every other request goes through these
// steps (routes.go):
//
//  1. logging, panic recovery, the body deadline and security headers;
//  2. checks of the forwarding signature, the limit per address, Host, Origin and auth token;
//  3. on a standby, a redirect or forward to the active node (standby.go);
//  4. parsing, by the endpoint's schema (package params);
//  5. the handler, which opens a node session for the request;
//  6. reply.Send, which writes the result as JSON or text.
//
// acquire.go shows the last three steps for a request that may wait.
package web
