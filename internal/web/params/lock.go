package params

import (
	"math"
	"time"

	"holdfast/internal/locks"
)

// Lock is the input of an operation on one key.
type Lock struct {
	Key         string
	Token       locks.Token
	Ticket      locks.Ticket // zero: none was given
	Lease, Wait time.Duration
	Try, Shared bool
	AtLeast     bool
	Slots       uint16
	Owner       string

	Poll             *time.Duration // HTTP only
	Bound, Contended bool           // WebSocket only
	Reason           string         // operators only
}

// maxWait is the longest wait that the native protocol can express.
const maxWait = (1<<32 - 1) * time.Millisecond

var (
	key    = Required("key", func(in *Lock) *string { return &in.Key }, Key)
	token  = Required("token", func(in *Lock) *locks.Token { return &in.Token }, Token)
	ticket = Required("ticket", func(in *Lock) *locks.Ticket { return &in.Ticket }, Ticket)
	reason = Required("reason", func(in *Lock) *string { return &in.Reason }, Reason)
	lease  = Optional("lease", func(in *Lock) *time.Duration { return &in.Lease }, Duration)
)

// The schemas of the operations on one key.
var (
	Release      = Schema[Lock]{key, token}
	Extend       = Schema[Lock]{key, token, lease, Optional("at_least", func(in *Lock) *bool { return &in.AtLeast }, Bool)}
	Cancel       = Schema[Lock]{key, ticket}
	ForceRelease = Schema[Lock]{key, token, reason}
	RemoveWaiter = Schema[Lock]{key, ticket, reason}
)

// Acquire returns the schema of an acquire, with the fields that one transport adds.
func Acquire(more ...Param[Lock]) Schema[Lock] {
	return append(Schema[Lock]{
		key, lease,
		Optional("wait", func(in *Lock) *time.Duration { return &in.Wait }, DurationUpTo(maxWait)),
		Optional("try", func(in *Lock) *bool { return &in.Try }, Bool),
		Optional("shared", func(in *Lock) *bool { return &in.Shared }, Bool),
		Optional("slots", func(in *Lock) *uint16 { return &in.Slots }, Int[uint16](0, math.MaxUint16)),
		Optional("ticket", func(in *Lock) *locks.Ticket { return &in.Ticket }, Ticket),
		Optional("owner", func(in *Lock) *string { return &in.Owner }, Label),
	}, more...)
}

// Command translates the input for the lock table. An acquire with a ticket may be a retry.
func (in *Lock) Command(op locks.Op) locks.Command {
	return locks.Command{
		Op: op, Key: []byte(in.Key), Token: in.Token, Ticket: in.Ticket, Lease: in.Lease, Wait: in.Wait, Slots: in.Slots, AtLeast: in.AtLeast,
		Flags: flagIf(in.Try, locks.Try) | flagIf(in.Shared, locks.Shared) | flagIf(in.Bound, locks.Bound) |
			flagIf(in.Contended, locks.Contended) | flagIf(op == locks.OpAcquire && !in.Ticket.IsZero(), locks.Retry),
	}
}

func flagIf(set bool, flag locks.Flags) locks.Flags {
	if set {
		return flag
	}
	return 0
}
