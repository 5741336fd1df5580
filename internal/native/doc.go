// Package native is the TCP server for Holdfast's native protocol. It implements the connection
// rules of docs/internals/protocol.md. Package wire encodes the frames, and the node decides about locks.
//
// # Reading
//
// Each connection has one goroutine, its reader. It reads all available input, decodes the frames
// in place, runs them through its session as one batch, and writes the replies. Only the reader
// closes the connection; other goroutines call interrupt, which records a reason and wakes it. If a
// connection always has more input, busyPool takes over its reading and serves it round-robin with
// other such connections. The remaining readers work a few at a time: see awaitTurn.
//
// # Writing
//
// Replies arrive through Push, under the node's mutex, on whichever goroutine produced them: this
// reader, another connection's reader, or the node's timer. Push only appends to a buffer. Flush is
// called after the mutex is released, and uses non-blocking writes. One goroutine at a time is the
// writer; the others leave their bytes for it. If the socket is full, a second goroutine (drain)
// becomes the writer until everything is written. TLS works the same way: see socket.TLSWriter.
//
// # Limits
//
//   - Pending requests per connection: further ones are refused with error 5.
//   - Unread replies per connection: the client is disconnected. Replies to acquires that were
//     queued do not count here, but count as pending until they are written. Advisory pushes (L, W)
//     are dropped instead.
//   - Unread replies of both kinds, over all connections: see node.Buffer.
//   - Time for the hello, for the rest of a frame, for the last replies, and for input after them:
//     the connection is closed.
//
// # On a standby
//
// A standby accepts connections, and answers each request with "moved" (M) and the active node's
// address as known when the reply is sent. When a node steps down, it answers queued acquires the
// same way and sends each session one "moved" push. The connection stays open, and is served again
// if the node becomes active again. With Config.DialActive, a standby relays new connections instead.
//
// Lock order: node.mu, then conn.mu. Neither is held during I/O.
package native
