// Package socket sets TCP options, and reads and writes sockets without blocking.
//
// Package net can only block until a read or write is done. With non-blocking I/O, the goroutine
// that produces a message can write it inline, without waking a writer goroutine and without
// waiting for a slow peer. A reader can also wait for input without holding a buffer. On Linux such calls
// also bypass Go's scheduler: see calls_linux.go.
package socket
