// Package locks implements the lock table: the holders of each key, the queue of waiters behind
// them, and the expiry of leases and waits. It is a deterministic state machine. Time is an
// argument; there are no goroutines, clocks, sockets or logs, and nothing depends on map iteration
// order.
//
// # Locking rules
//
// A key is free, held exclusively, held by any number of shared holders (up to MaxHolders), or held
// as a semaphore by holders whose weights add up to at most n. An acquire that cannot be granted
// waits in the key's queue, which is strictly FIFO: a shared acquire waits behind an exclusive one,
// and a light one behind a heavy one, even if it could join the holders.
// When a grant ends, the same step hands the key to as many waiters at the head of the
// queue as fit, each with a new fencing token, so a newcomer cannot overtake them.
//
// A deadline has passed if it is not after now. Results do not depend on when Advance runs, because
// Do first settles the command's key: it processes the deadlines that have passed as if each had
// been handled on time.
//
//   - Holders, and waiters at the head of the queue, expire in deadline order. On a tie, holders
//     come first, and then the deadline that was set first.
//   - A slot that became free at time d goes to the first waiter whose deadline is d or later. A
//     waiter whose deadline was before d times out when it reaches the head.
//   - An expired waiter further back affects no other claim, so it stays until a command refers to
//     it, it reaches the head, or Advance sweeps it. It does count against limits, so the table
//     is swept before a limit rejects a request.
//   - A grant is always made at now, when the client can be notified, and its lease starts then.
//
// Advance applies the same rules to the whole table, in deadline order.
//
// Config.MaxSweep makes one exception, to limit the work and the events of a command: the sweep may
// stop early, and the request is then rejected if the limit still applies. While Advance is behind,
// a limit can therefore count claims that have expired.
//
// # Pools
//
// A pool is a key with a list of named resources, each with at most one holder. A resource that
// becomes available goes to the oldest waiter whose pattern matches it, wherever that is in the queue.
// The key exists for as long as it has a resource or a claim. See pool.go.
//
// # Claims and sessions
//
// An acquire creates a claim, which is a waiter or a holder. A waiter that is granted the key
// remains the same claim. A claim belongs to a session, which receives its replies. When the
// session detaches, a waiter without a ticket is removed immediately. A waiter with a ticket and a
// Bound grant survive for the grace period (Config.ReattachGrace), and other grants last until
// their leases expire.
//
// A waiter that is granted the key while its client is disconnected becomes an Unclaimed holder. If
// no client presents the ticket within the grace period, the grant is withdrawn and the key passes
// to the next waiter, even after a failover.
//
// A ticket is unique per key. An acquire with a ticket that already waits or holds is a repeat,
// with or without Retry. It moves the claim to the requesting session, and the earlier pending
// request gets Cancelled with Replaced. The table cannot tell which of the two was sent last. If the
// claim has ended, Command.Attempt keeps a delayed copy from making a new one: see attempts.go.
//
// # Notices to many holders
//
// A new waiter is announced to the 16 oldest holders of its key that have acquired with Contended
// (contention.go). The table then checks whether all waiters would fit if every holder that it has told
// released its slots:
//
//   - If they would not fit, as when a waiter needs 40 slots and the 16 holders have one each, it tells
//     one more holder whenever a holder leaves, and 16 more every 5 s.
//   - If they would fit, it still tells one more holder every 5 s until the queue is empty, in case
//     some never yield.
//
// When another waiter arrives, and it would fit too, the table announces it only to holders that it has
// already told. That restriction applies only if more than 16 holders have asked for notices.
//
// # Replication
//
// Do and Advance change replicated state only through events: commit applies an event and records
// it. A standby passes the same events to Apply, which runs the same code, so the two cannot
// diverge. Sessions, grace periods and waiters without a ticket are local to a node; the events of
// such waiters are applied but not recorded.
//
// Snapshot produces the whole state in chunks that are interleaved with the event stream. Sum is an
// incrementally maintained checksum of the replicated state, which nodes compare.
//
// # Failover
//
// Activate begins an epoch. No client is connected to the inherited claims yet, so for two seconds
// deadlines take effect up to two seconds late. This lets a client extend a lease that it could not
// extend while no node was active. Only waits that begin or are reattached in the new epoch end on
// time. ContinueActivation then visits the keys in batches, starting grace periods and serving
// queues. A command on a key that it has not reached activates that key first. In Raft mode an
// inherited Bound grant has no grace period until its holder has confirmed the epoch: see bound.go.
// StepDown ends the epoch: connected waiters get Moved, and only the replicated state remains.
//
// # Merging after a split brain
//
// A node with peers keeps a tombstone, at a consecutive index, for each grant that ended other than
// by expiry. Tombstones distinguish a grant that has ended from one that this node never saw. They
// are trimmed once every peer has acknowledged them.
//
// After a network partition, both sides may have granted locks. Merge combines the other node's
// state with this one's, through events. It keeps the grants of both sides except those that ended
// on either, and the longer lease of a grant that both have. If a key has too many holders, delivered
// grants beat Unclaimed ones, and then higher tokens beat lower ones. So the choice is the same whichever
// side merges, and merging again changes nothing. Releases and cancels that left no tombstone are
// respected too: see outcomeLog.
//
// # Data structures
//
// The table is sized for a million held keys, and for a hundred thousand waiters on one key.
// Records are pointer-free and live in slabs (slab.go), indexed by linear hashing (index.go).
// Deadlines form sorted chains under a 4-ary heap (deadlines.go), the holders of a key form a
// pairing heap (holders.go), and queues and sessions are intrusive linked lists. No lookup scans
// the table, and records are never copied to make room. Memory is released as keys become free.
package locks
