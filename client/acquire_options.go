package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"holdfast/wire"
)

// AcquireOption configures one acquire. It is a value rather than a function so that
// passing options allocates nothing.
type AcquireOption struct {
	kind      optionKind
	n         int64
	ticket    wire.Ticket
	contended func(l *Lock, waiters int)
}

type optionKind uint8

const (
	optionNone optionKind = iota // the zero AcquireOption changes nothing
	optionLease
	optionWait
	optionAutoExtend
	optionMaxHold
	optionShared
	optionSlots
	optionBound
	optionContended
	optionTicket
	optionThroughOutages
)

// longest is the longest lease or wait that the protocol can say.
const longest = math.MaxUint32 * time.Millisecond

// defaultMaxHold is the longest hold of WithAutoExtend: a lock whose owner
// forgot it must not live as long as its process.
const defaultMaxHold = 24 * time.Hour

// WithLease sets the time after which the lock expires, rounded up to milliseconds.
// Zero means the server's default. The server refuses a lease above its maximum.
func WithLease(lease time.Duration) AcquireOption {
	return AcquireOption{kind: optionLease, n: int64(lease)}
}

// WithWait limits the time in the queue, in addition to the context's deadline. It
// must be positive and is not allowed with TryAcquire. It starts when the request is
// first sent: without an active node, an acquire may take 5.5 s however short the
// wait, unless its context ends. Default: no limit.
func WithWait(wait time.Duration) AcquireOption {
	return AcquireOption{kind: optionWait, n: int64(wait)}
}

// WaitThroughOutages makes an acquire look for an active node until its wait or its
// context ends, instead of failing early with ErrNoActive. WithWait then counts from
// the call. It is not allowed with TryAcquire.
func WaitThroughOutages() AcquireOption { return AcquireOption{kind: optionThroughOutages} }

// WithAutoExtend extends the lock in the background after each third of its lease,
// retrying until the lease expires. It stops after 24 h; see WithMaxHold.
func WithAutoExtend() AcquireOption { return AcquireOption{kind: optionAutoExtend} }

// WithMaxHold sets how long a lock with WithAutoExtend is held at most: it is
// lost at that time if it was not released before.
func WithMaxHold(d time.Duration) AcquireOption {
	return AcquireOption{kind: optionMaxHold, n: int64(d)}
}

// Shared asks for a shared (read) lock: any number of shared holders, never
// beside an exclusive one.
func Shared() AcquireOption { return AcquireOption{kind: optionShared} }

// WithSlots makes the key a semaphore with n slots, 1 to 65,535; 1 = an
// exclusive lock. Everyone who uses the key at one time must name the same n,
// else ErrMismatch.
func WithSlots(n int) AcquireOption { return AcquireOption{kind: optionSlots, n: int64(n)} }

// BoundToConnection makes the server release the key soon (by default 5 s) after the
// connection is lost, so that a crash frees it before the lease expires. When a
// connection drops or falls silent, the client reattaches the lock to another. If that
// fails, the lock is lost before the server can release it.
func BoundToConnection() AcquireOption { return AcquireOption{kind: optionBound} }

// WithContended calls f with the number of waiters whenever a client starts to wait
// for the key, so that a long-running holder can yield. If there are waiters at the
// grant, f may run before Acquire returns. It is only a hint: a notice may be dropped,
// and the waiters may have left.
//
// f runs in its own goroutine, never concurrently for one lock, and only while the
// lock is held. It may use the lock and the Client, except for Close, which waits for
// it.
func WithContended(f func(l *Lock, waiters int)) AcquireOption {
	return AcquireOption{kind: optionContended, contended: f}
}

// WithTicket sets the idempotency key. Repeating an acquire with the same key and
// ticket, even from another process, gets the same grant or queue position. The ticket
// must come from a cryptographic random source. Default: a new one per call.
//
// A later call may hold the grant of such a ticket, so the client never releases it in
// the background. After a failed acquire or a loss, the key can stay held for its lease.
func WithTicket(ticket [16]byte) AcquireOption {
	return AcquireOption{kind: optionTicket, ticket: ticket}
}

// spec is one acquire as its options want it.
type spec struct {
	flags          wire.Flags
	leaseMS        uint32
	slots          uint16
	ticket         wire.Ticket
	named          bool          // the ticket is the user's
	wait           time.Duration // 0 = no bound
	auto           bool
	maxHold        time.Duration // 0 = no bound
	endless        bool          // no bound unless the caller names one
	patient        bool          // WithPatience
	throughOutages bool
	parent         context.Context // of the Lock's context; nil = none
	keys           int             // how many the call is for; 0 = one

	contended func(l *Lock, waiters int)
}

// isPatient reports whether the acquire goes on while no node is active.
func (s *spec) isPatient(hasDeadline bool) bool {
	return s.throughOutages || s.patient && s.wait == 0 && !hasDeadline
}

// set applies opts and says what is wrong with them.
func (s *spec) set(opts []AcquireOption) error {
	for i := range opts {
		if err := s.apply(&opts[i]); err != nil {
			return err
		}
	}
	switch {
	case s.flags&wire.FlagShared != 0 && s.slots > 1:
		return fmt.Errorf("WithSlots: %d together with Shared: a semaphore has no shared mode", s.slots)
	case s.flags&wire.FlagTry != 0 && s.wait != 0:
		return errors.New("WithWait: TryAcquire does not wait; use Acquire")
	case s.flags&wire.FlagTry != 0 && s.throughOutages:
		return errors.New("WaitThroughOutages: TryAcquire does not wait; use Acquire")
	case s.maxHold != 0 && !s.auto:
		return errors.New("WithMaxHold: needs WithAutoExtend; without it the lease ends the lock")
	case s.auto && s.maxHold == 0 && !s.endless:
		s.maxHold = defaultMaxHold
	}
	return nil
}

func (s *spec) apply(o *AcquireOption) (err error) {
	switch o.kind {
	case optionLease:
		s.leaseMS, err = milliseconds("WithLease", time.Duration(o.n))
	case optionWait:
		if o.n <= 0 {
			return fmt.Errorf("WithWait: %v; more than 0: TryAcquire does not wait, and Acquire without WithWait waits without bound", time.Duration(o.n))
		}
		_, err = milliseconds("WithWait", time.Duration(o.n))
		s.wait = time.Duration(o.n)
	case optionThroughOutages:
		s.throughOutages = true
	case optionAutoExtend:
		s.auto = true
	case optionMaxHold:
		if o.n <= 0 {
			return fmt.Errorf("WithMaxHold: %v; more than 0", time.Duration(o.n))
		}
		s.maxHold = time.Duration(o.n)
	case optionShared:
		s.flags |= wire.FlagShared
	case optionSlots:
		if o.n < 1 || o.n > math.MaxUint16 {
			return fmt.Errorf("WithSlots: %d; 1 to %d", o.n, math.MaxUint16)
		}
		s.slots = uint16(o.n)
	case optionBound:
		s.flags |= wire.FlagBound
	case optionContended:
		if o.contended == nil {
			return errors.New("WithContended: nil; leave the option out to be told nothing")
		}
		s.flags |= wire.FlagContended
		s.contended = o.contended
	case optionTicket:
		if o.ticket.IsZero() {
			return errors.New("WithTicket: all zero; 16 bytes from a cryptographic random source")
		}
		s.ticket, s.named = o.ticket, true
	}
	return err
}

// milliseconds rounds d up, so that nothing positive becomes 0, which means
// something else.
func milliseconds(name string, d time.Duration) (uint32, error) {
	if d < 0 || d > longest {
		return 0, fmt.Errorf("%s: %v; 0 to %v", name, d, longest)
	}
	return uint32((d + time.Millisecond - 1) / time.Millisecond), nil
}
