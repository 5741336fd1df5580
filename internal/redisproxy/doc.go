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
//
// # When a delayed command fails
//
//   - It would change a newer lock than the one that it was meant for.
//   - It would raise a TTL within a minute of a release or shortening that the cluster did not confirm.
//   - It would release or shorten a lock that another connection acquired or extended while it was held
//     up, behind a long pipeline or in a script that uses a key missing from KEYS. For this check the
//     proxy remembers the last 32,000 leases, for 30 s.
//   - It is a script with several keys, and would change one that it had found held, after the proxy has
//     let later commands on that key go first.
//
// The first check is exact if this proxy took or extended the lock, still remembers it (it keeps 10,000
// at most), the lock had not expired when the command arrived, and no other proxy, failover or delayed
// request changed its lease. Otherwise a DEL can free a lock that was granted within a round trip of
// its arrival, at most 250 ms. The check can also fail a valid DEL that waited behind a long pipeline,
// or for 250 ms behind another connection's acquire.
//
// # Requests to the cluster
//
// A release or extension takes one request at the proxy that took the lock, and two at any other. Two
// are also needed for a GET of a held key, and for a script that has several keys or asks for the TTL,
// like redis-py's extend.
package redisproxy
