// Package client takes distributed locks from Holdfast.
//
//	c, err := client.New([]string{"10.0.0.1:7620", "10.0.0.2:7620", "10.0.0.3:7620"})
//	…
//	return c.Do(ctx, "reports/daily", func(ctx context.Context, lock *client.Lock) error {
//		return writeReport(ctx, lock.Token())
//	})
//
// [Client.Do] is for work that must run. For a request or a scheduled job, [Client.TryDo]
// also says whether the work has run.
//
// # Locks
//
// A lock is a grant of a key for a limited time, the lease. When the lease expires
// the server frees the key, so a crashed holder blocks nobody for long. Waiters are
// served in FIFO order. A [Lock] has:
//
//   - Until, the time up to which the lease is known to run. It is measured on the
//     local monotonic clock from before the server's lease began.
//   - Context, which ends when the lock is released or lost. Pass it to all work
//     that needs the lock.
//   - Token, the fencing token, which increases with each grant of the key.
//
// # Stale holders
//
// A process can be paused between checking its Context and acting, for longer than
// its lease. No lock service can prevent that. The protected resource can, by
// refusing tokens below the highest it has seen; package fence does this for
// databases, object stores and services. What holds during failovers and network
// partitions depends on the cluster mode: see docs/reference/guarantees.md.
//
// The monotonic clock runs while a process is stopped, so [Lock.Err] is correct as
// soon as the process resumes. On Linux and macOS it does not run while the machine
// is suspended. After a suspend, Err may report an expired lock as held until the
// server says otherwise or the rest of the lease has passed.
//
// # Leases
//
// A lock is extended until it is released, so the work may take longer than the lease. The
// exception is an acquire that names a lease with [WithLease]: it keeps exactly that, unless it has
// [WithAutoExtend]. A process that hangs keeps an extended lock, so limit that with [WithMaxHold].
//
// [WithContended] tells a holder that others wait.
//
// # Who holds a key
//
// [WithValue] attaches a value to a grant, such as a leader's address. [Client.Holders]
// returns a key's holders with their values, and [Client.Follow] yields each change.
//
// # Several keys
//
// [Client.AcquireAll] takes all of several keys or none, without deadlock.
// [Client.TryAcquireEach] takes those that are free. Both batch their requests,
// which is much cheaper than a goroutine per key.
//
// # Pools
//
// [WithResource] takes one of the named resources of a key, such as any free test device.
// [Client.Disable] takes one out of service, until [Client.Enable].
//
// # Connections
//
// A Client keeps a connection to each address and pipelines requests to the active
// node. An address may also be a TCP load balancer, or a DNS name with an address
// per node. After a failover the Client finds the new active node by itself.
//
// Every acquire carries a ticket, an idempotency key. If its connection drops, it is
// repeated on another and gets the same grant or queue position. [ErrNoActive] is
// returned after 10 s in which nodes respond but none is active, or once every
// address has failed, though not within 5.5 s of losing the active node. It is also
// returned after a few attempts if nodes accept connections but drop them at once, as
// in a crash loop. These limits do not apply to an acquire without [WithWait] that has reached
// a queue. [WaitThroughOutages] disables them, as does [WithPatience] for an acquire without a
// deadline or a wait.
//
// The end of a context cancels an acquire. A grant that was already in flight is
// released, so a call that returns an error leaves no lock behind; [WithTicket] is the
// exception.
//
// # Errors
//
// All errors work with errors.Is and errors.As. [ErrNotAcquired] is the normal result
// when a key is taken. [ErrNotHeld], with a [*LostError] for the reason, means that
// the work was not protected to its end.
package client
