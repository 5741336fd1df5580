// Package httpapi is the CLI's client for the HTTP API. It tries the configured addresses in turn,
// and follows redirects to the active node.
//
// The auth token is sent only to the hosts of the configured addresses, and to the addresses that
// one of these lists in /v1/cluster. A redirect to any other address is not followed. The token is
// never sent over plain HTTP if the user configured only HTTPS. Extra headers (see Route) go
// only to the configured addresses themselves. Any other address must not state another cluster ID, nor be
// on loopback if a configured address leads through a tunnel.
package httpapi
