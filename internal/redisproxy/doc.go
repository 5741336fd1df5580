// Package redisproxy lets programs that use a Redis lock library take their locks from Holdfast.
// docs/reference/redis-proxy.md describes the behaviour.
//
// A command or script runs without I/O on a private view of its keys (view.go). A transaction then
// turns the net effect on each key into one try-acquire, one extension by token or one release by
// token, and runs the command again after a conflict (transaction.go, commit.go, steps.go).
// Locks are stored only in the cluster. The proxy remembers those that it took, but only to save the read
// before their next change (own.go).
//
// # Rules
//
// Order (order.go). Commands on one key take effect in the order of their arrival, across
// connections. A command waits for its turn until its deadline, which counts from its arrival. No
// command takes away time that a later one has reported: a grant gets no longer extension while a
// shortening or release of it is in doubt, and a command that was queued late cannot shorten or
// release a grant that a later one has acquired or extended (promises.go). Nor does a command change
// a grant that has followed the one that it was meant for (age.go).
//
// Concurrency (conn.go, request.go). A connection's reader queues each command for its keys and reads
// on, so commands on different keys run concurrently. A release waits for the connection's earlier
// acquires, and a script that may use undeclared keys runs alone on its connection. Commands that use
// no key run in the reader, and each request keeps the database and script that it arrived with. A
// command with several keys does not keep the holder of one waiting (readahead.go).
//
// A client that leaves (replies.go). What was received still runs. A grant whose reply cannot be
// written is declined, which the cluster refuses if anyone may rely on it.
//
// Replies are true (replies.go, errors.go). Leases are checked just before their reply is written, and
// a failure never looks like a key that is taken.
//
// A script does what it does in Redis, or is refused (scripts.go, package script).
package redisproxy
