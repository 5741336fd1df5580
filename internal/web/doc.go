// Package web is the HTTP port of a node: the JSON API, health checks, the OpenAPI
// document, and the entry to the WebSocket API (package ws) and the dashboard (package ui).
//
// Peer links branch off first (replica.go). Any other request passes, in order (routes.go):
//
//  1. logging, panic recovery, the body deadline and security headers;
//  2. checks of the forwarding signature, Host, Origin and auth token;
//  3. on a standby, a redirect or forward to the active node (standby.go);
//  4. parsing, by the schema of the endpoint (package params);
//  5. the handler, which calls the node on a session of its own;
//  6. reply.Send, which writes the result as JSON or text.
//
// acquire.go shows the last three steps for a request that may wait.
package web
