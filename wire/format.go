package wire

import (
	"fmt"
	"strconv"
	"strings"
)

// String returns the op's name, such as "acquire", or its byte, as in "op 0x5a".
func (o Op) String() string {
	switch o {
	case OpHello:
		return "hello"
	case OpAcquire:
		return "acquire"
	case OpRelease:
		return "release"
	case OpExtend:
		return "extend"
	case OpCancel:
		return "cancel"
	case OpPing:
		return "ping"
	case OpHolders:
		return "holders"
	case OpDisable:
		return "disable"
	case OpEnable:
		return "enable"
	case OpError:
		return "error"
	case OpLost:
		return "lost"
	case OpMoved:
		return "moved"
	case OpContended:
		return "contended"
	case OpNodes:
		return "nodes"
	}
	return fmt.Sprintf("op 0x%02x", byte(o))
}

// String returns the names of the bits, such as "TRY|SHARED", and "0" if none is set.
func (f Flags) String() string {
	if f == 0 {
		return "0"
	}
	var names []string
	for i, name := range [...]string{"TRY", "RETRY", "SHARED", "BOUND", "CONTENDED", "RESIZE", "VALUE", "WEIGHT"} {
		if f&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, "|")
}

// String returns what the code means in two or three words.
func (c Code) String() string {
	switch c {
	case CodeMalformed:
		return "malformed"
	case CodeUnauthenticated:
		return "not authenticated"
	case CodeNotAllowed:
		return "not allowed"
	case CodeBadArgument:
		return "bad argument"
	case CodeLimit:
		return "limit reached"
	case CodeUnavailable:
		return "unavailable"
	case CodeMismatch:
		return "slots or mode differ"
	case CodeInternal:
		return "internal"
	case CodeUpgradeNeeded:
		return "upgrade needed"
	}
	return "code " + strconv.Itoa(int(c))
}

// Closes reports whether the server closes the connection after this error.
func (c Code) Closes() bool { return c == CodeMalformed || c == CodeUnauthenticated }

// String returns "expired", "forced" or "superseded".
func (r Reason) String() string {
	switch r {
	case ReasonExpired:
		return "expired"
	case ReasonForced:
		return "forced"
	case ReasonSuperseded:
		return "superseded"
	}
	return fmt.Sprintf("reason 0x%02x", byte(r))
}

// String returns "active", "standby" or "joining".
func (r Role) String() string {
	switch r {
	case RoleActive:
		return "active"
	case RoleStandby:
		return "standby"
	case RoleJoining:
		return "joining"
	}
	return fmt.Sprintf("role 0x%02x", byte(r))
}

// Outcome returns what op and status mean together, such as "granted", "not holder" or "lost".
func (r *Reply) Outcome() string { return replyKinds[kindOf(r.Op, r.Status)].name }

// String describes the request in one line for tests and logs. The format may change. It never
// shows the auth token or a value, and shows only the start of the ticket. The receiver is a value so that
// printing a Request by value hides them too.
func (r Request) String() string {
	b := describeHeader(r.Op.String(), r.ID, r.Key)
	switch r.Op {
	case OpHello:
		b = fmt.Appendf(b, " version=%d auth=%d bytes owner=%q software=%q", r.Version, len(r.Auth), r.Owner, r.Software)
	case OpAcquire:
		b = fmt.Appendf(b, " lease=%dms wait=%dms slots=%d", r.LeaseMS, r.WaitMS, r.Slots)
		if !r.Ticket.IsZero() {
			b = fmt.Appendf(b, " ticket=%x…", r.Ticket[:4])
		}
		if r.Flags&FlagValue != 0 {
			b = fmt.Appendf(b, " value=%d bytes", len(r.Value))
		}
		if r.Flags&FlagWeight != 0 {
			b = fmt.Appendf(b, " weight=%d", r.Weight)
		}
		if r.Attempt != 0 {
			b = fmt.Appendf(b, " attempt=%d", r.Attempt)
		}
		if len(r.Owner) > 0 {
			b = fmt.Appendf(b, " owner=%q", r.Owner)
		}
	case OpHolders:
		return string(fmt.Appendf(b, " after=%d wait=%dms flags=%d", r.After, r.WaitMS, r.Flags))
	case OpRelease, OpEnable:
		b = fmt.Appendf(b, " token=%d", r.Token)
	case OpExtend:
		b = fmt.Appendf(b, " token=%d lease=%dms", r.Token, r.LeaseMS)
	case OpCancel:
		b = fmt.Appendf(b, " target=%d", r.Target)
	}
	if len(r.Resource) > 0 {
		b = fmt.Appendf(b, " resource=%q", r.Resource)
	}
	if r.Flags != 0 {
		b = fmt.Appendf(b, " flags=%v", r.Flags)
	}
	if r.Options != 0 {
		b = fmt.Appendf(b, " options=%d", r.Options)
	}
	return string(appendEpoch(b, r.Epoch))
}

// String describes the reply in one line for tests and logs. Its form may change.
func (r Reply) String() string {
	what := r.Op.String() + " " + r.Outcome()
	if r.Status == StatusPush {
		what = r.Outcome()
	}
	b := describeHeader(what, r.ID, r.Key)
	switch kindOf(r.Op, r.Status) {
	case kindWelcome:
		b = fmt.Appendf(b, " version=%d role=%v node=%q active=%q max_key=%d default_lease=%dms max_lease=%dms software=%q active_node=%q",
			r.Version, r.Role, r.Node, r.Addr, r.MaxKey, r.DefaultLeaseMS, r.MaxLeaseMS, r.Software, r.ActiveNode)
	case kindGranted:
		b = fmt.Appendf(b, " token=%d lease=%dms", r.Token, r.LeaseMS)
		if r.HasSlot {
			b = fmt.Appendf(b, " slot=%d", r.Slot)
		}
		if len(r.MoreSlots) > 0 {
			b = fmt.Appendf(b, " more_slots=%v", SlotNumbers(r.Slot, r.MoreSlots)[1:])
		}
	case kindHolders, kindMoreHolders:
		b = fmt.Appendf(b, " cursor=%d total=%d slots=%d shared=%t holders=%d bytes", r.Cursor, r.Total, r.Slots, r.Shared, len(r.Holders))
		if r.Used != 0 {
			b = fmt.Appendf(b, " used=%d", r.Used)
		}
	case kindWithdrawn:
		if r.Replaced {
			b = append(b, " replaced"...)
		}
	case kindExtended:
		b = fmt.Appendf(b, " lease=%dms", r.LeaseMS)
	case kindDisabled:
		b = fmt.Appendf(b, " token=%d", r.Token)
	case kindLost:
		b = fmt.Appendf(b, " token=%d reason=%v", r.Token, r.Reason)
	case kindContended:
		b = fmt.Appendf(b, " token=%d waiters=%d", r.Token, r.Waiters)
	case kindNodes:
		b = fmt.Appendf(b, " nodes=%q", r.Nodes)
	case kindMoved, kindMovedPush:
		b = fmt.Appendf(b, " addr=%q node=%q", r.Addr, r.Node)
		if r.InDoubt {
			b = append(b, " in_doubt"...)
		}
	case kindError:
		b = fmt.Appendf(b, " code=%d (%v) message=%q", r.Code, r.Code, r.Message)
	}
	if len(r.Resource) > 0 {
		b = fmt.Appendf(b, " resource=%q", r.Resource)
	}
	if len(r.Detail) > 0 {
		b = fmt.Appendf(b, " detail=%q", r.Detail)
	}
	return string(appendEpoch(b, r.Epoch))
}

func appendEpoch(b []byte, epoch uint64) []byte {
	if epoch == 0 {
		return b
	}
	return fmt.Appendf(b, " epoch=%d", epoch)
}

func describeHeader(what string, id uint32, key []byte) []byte {
	b := fmt.Appendf(nil, "%s #%d", what, id)
	if len(key) > 0 {
		b = fmt.Appendf(b, " %q", key)
	}
	return b
}
