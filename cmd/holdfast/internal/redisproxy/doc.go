// Package redisproxy lets programs that use a Redis lock library take their locks from Holdfast.
// docs/reference/redis-proxy.md describes how to use it.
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
// An acquire takes one request.
//
// A release or extension takes one request at the proxy that took the lock, and two at any other. Two
// are also needed for a GET of a held key, and for a script that has several keys or asks for the TTL,
// like redis-py's extend.
//
// # Deadlines and polling
//
// A command that cannot be served fails 4.5 s after its arrival, or in a pipeline 4.5 s after the
// command before it was served. That is longer than an ordinary failover, and shorter than the time
// after which redis-py repeats a command.
//
// Programs that poll for a held key delay its holder by only a few round trips. The proxy recognizes
// the holder's commands by their value, so if other callers use the same one, it has to queue their
// commands as if they came from the holder. A holder that shares its connection with other callers also
// waits for their earlier commands.
//
// # When a client that leaves keeps its lock
//
// The proxy keeps the unreported lock of a disconnected client if another command has since extended
// it, returned its value, or checked it against that value. Someone may be relying on it then, such as
// the same program repeating its acquire at another proxy. The lock also stays after a failover or
// reconnection, or if the proxy has already renewed it. In all these cases it ends with its TTL.
//
// A client that half-closes its connection still gets its replies. But a half-closed connection or a
// long pipeline can look like a disconnect, so such a client's acquire can fail if it has taken longer
// than both 250 ms and a tenth of the TTL.
//
// # Refusals
//
// The proxy uses ERR only where Redis does, because PhpRedis returns that error as false, which looks
// like a taken key.
//
// SUBSCRIBE, PSUBSCRIBE, SSUBSCRIBE and MONITOR close the connection, so that a connection pool cannot
// reuse it with the refusal unread. "POST" and "Host:" close it too, which keeps web pages from using
// the proxy. After MULTI, every command is refused until DISCARD, or until EXEC, which fails.
//
// Each kind of refusal or failure is logged at most once a minute, without keys or values.
//
// # Slow responses
//
// If a tenth of the TTL has passed before the proxy can reply, as in a failover, it renews the lease
// first. So a TTL below the cluster's response time gets an error. While every response takes more than
// a second, commands other than acquires may fail too. A release that has been sent is retried for 5 s.
//
// # Scripts
//
// A script can use redis.call, pcall, status_reply and error_reply; string.len and sub; table.getn and
// insert; math.ceil, floor, max and min; and assert, error, ipairs, next, pairs, select, tonumber,
// tostring, type and unpack. Concatenation is refused, because it could exhaust memory. It can SELECT
// only the database that it runs in, and redis.pcall cannot catch REFUSED.
//
// What Lua leaves unspecified may differ from Redis, such as the order of pairs and the length of a list
// with gaps. So may the last digit of ^ and the wording of errors, and strings compare by their bytes.
//
// # Formats and limits
//
// Text keys and values are stored as they are. Binary and empty ones, and text that begins with
// "base64:", are stored as "base64:" and their unpadded, URL-safe Base64. An absolute expiry time is
// converted to a TTL with the proxy's clock. What exceeds a limit is refused, never truncated:
//
//	Key      1,024 bytes as stored, with the prefix
//	Command  64 keys; 256 arguments of at most 8 KiB, and 32 KiB in all
//	Script   8 KiB, 16 functions, 6,000 instructions, lists of 256 elements, a reply of 32 KiB and 32 levels
//
// The cache holds 128 scripts and 256 KiB; others get NOSCRIPT. A connection can have 512 unanswered
// commands, or fewer if many pipeline at once; further ones wait in its socket. Unless GOMEMLIMIT is
// set, the soft memory limit is 40 MiB plus 64 KiB for each connection that --max-connections allows.
//
// # Differences from Redis
//
//   - Other proxies and clients can see one key of a command change before the next. If the command
//     fails partway, it releases the keys that it took, unless someone may rely on them, but its
//     extensions and releases remain.
//   - A script that ends with an error has no effect. If it had changed a held key, it gets REFUSED.
//   - A release or extension changes only the lock that the proxy read for it. If that has ended
//     meanwhile, the reply is an error or that for a free key, and the next holder keeps its lock.
//   - A release that is retried and finds the lock gone reports success, even if someone else ended it.
//   - A release or shortening that timed out at one proxy can take effect after the program has extended
//     the lock, or acquired it with the same value, at another.
//   - A lease can last longer than the last command asked for. A proxy may skip a shortening because it
//     does not know that another has extended the lease, and may renew a lease before it replies.
//   - A lock of another identity, or one that is shared, a semaphore or without a value, has the value
//     "(held by another Holdfast client)" and the TTL -1, and a change gets NOPERM.
package redisproxy
