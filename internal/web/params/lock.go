package params

import (
	"errors"
	"math"
	"time"

	"holdfast/internal/locks"
)

// Lock is the input of an operation on one key.
type Lock struct {
	Key            string
	Token          locks.Token
	Ticket         locks.Ticket // zero: none was given
	Lease, Wait    time.Duration
	Try, Shared    bool
	AtLeast, Final bool
	Resize         bool
	Slots, Weight  uint16
	Owner, Value   string // Value is also the reason of a disable
	Resource       string
	Resources      []string

	HasToken         bool           // ReleaseByTokenOrTicket only: Token was given, even if it is 0
	Poll             *time.Duration // HTTP only
	Bound, Contended bool           // WebSocket only
	Reason           string         // operators only
}

// maxWait is the longest wait that the native protocol can express.
const maxWait = (1<<32 - 1) * time.Millisecond

var (
	keyParam    = Required("key", func(in *Lock) *string { return &in.Key }, Key)
	tokenParam  = Required("token", func(in *Lock) *locks.Token { return &in.Token }, Token)
	ticketParam = Required("ticket", func(in *Lock) *locks.Ticket { return &in.Ticket }, Ticket)
	reasonParam = Required("reason", func(in *Lock) *string { return &in.Reason }, Reason)
	leaseParam  = Optional("lease", func(in *Lock) *time.Duration { return &in.Lease }, Duration)

	atLeastParam = Optional("at_least", func(in *Lock) *bool { return &in.AtLeast }, Bool)
	finalParam   = Optional("final", func(in *Lock) *bool { return &in.Final }, Bool)

	optionalTicketParam = Optional("ticket", func(in *Lock) *locks.Ticket { return &in.Ticket }, Ticket)
)

// The schemas of the operations on one key.
var (
	Release      = Schema[Lock]{keyParam, tokenParam}
	Extend       = Schema[Lock]{keyParam, tokenParam, leaseParam, atLeastParam, finalParam}
	Cancel       = Schema[Lock]{keyParam, ticketParam}
	ForceRelease = Schema[Lock]{keyParam, tokenParam, reasonParam}
	RemoveWaiter = Schema[Lock]{keyParam, ticketParam, reasonParam}
)

// ReleaseByTokenOrTicket is the schema of an HTTP release. Its handler requires one of the two.
var ReleaseByTokenOrTicket = Schema[Lock]{keyParam, {Name: "token", parseInto: parseOptionalToken}, optionalTicketParam}

func parseOptionalToken(in *Lock, v Value) (err error) {
	in.Token, err = Token(v)
	in.HasToken = err == nil
	return err
}

// Acquire returns the schema of an acquire, extended by transport-specific parameters.
func Acquire(more ...Param[Lock]) Schema[Lock] {
	return append(Schema[Lock]{
		keyParam,
		{Name: "lease", Required: true, ifMissing: errNoLease, parseInto: parseAcquireLease},
		Optional("wait", func(in *Lock) *time.Duration { return &in.Wait }, DurationUpTo(maxWait)),
		Optional("try", func(in *Lock) *bool { return &in.Try }, Bool),
		Optional("shared", func(in *Lock) *bool { return &in.Shared }, Bool),
		Optional("slots", func(in *Lock) *uint16 { return &in.Slots }, Int[uint16](0, math.MaxUint16)),
		Optional("weight", func(in *Lock) *uint16 { return &in.Weight }, Int[uint16](1, locks.MaxWeight)),
		Optional("resize", func(in *Lock) *bool { return &in.Resize }, Bool),
		optionalTicketParam,
		Optional("owner", func(in *Lock) *string { return &in.Owner }, Label),
		Optional("value", func(in *Lock) *string { return &in.Value }, GrantValue),
		Optional("resource", func(in *Lock) *string { return &in.Resource }, parsePattern),
	}, more...)
}

var errNoLease = errors.New("is required, because nothing extends this lock: add one that outlasts the work, such as lease=60 (seconds)")

// parseAcquireLease also refuses 0, for which the table would use the default lease.
func parseAcquireLease(in *Lock, v Value) (err error) {
	in.Lease, err = Duration(v)
	if v.isEmpty() || (err == nil && in.Lease == 0) {
		return errNoLease
	}
	return err
}

// Command converts the input to a table command. An acquire with a ticket is flagged as a possible
// retry. Only a final extension may shorten a lease, because the holder would not be told.
func (in *Lock) Command(op locks.Op) locks.Command {
	return locks.Command{
		Op: op, Key: []byte(in.Key), Token: in.Token, Ticket: in.Ticket, Lease: in.Lease, Wait: in.Wait, Slots: in.Slots,
		Weight: in.Weight, AtLeast: op == locks.OpExtend && (in.AtLeast || !in.Final), Final: in.Final, Resize: in.Resize, Value: []byte(in.Value),
		Resource: []byte(in.Resource), Resources: in.Resources,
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
