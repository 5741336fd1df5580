// Package redislocks runs Redis lock libraries against redis-server and against holdfast redis-proxy.
// It is a module of its own, so that the product does not depend on them.
package redislocks
