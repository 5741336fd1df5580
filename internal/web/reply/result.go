package reply

import (
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/locks"
)

// Result is the body of a successful lock operation. It is on the path of every request,
// so it is encoded without reflection.
type Result struct {
	ID     uint64 // WebSocket request ID; omitted if 0
	Status string
	Key    string // omitted if empty

	Token     locks.Token   // grants only
	Lease     time.Duration // grants and extensions only
	Ticket    locks.Ticket  // grants only; omitted if zero
	Slot      locks.Slot    // grants only; omitted if there is none
	MoreSlots locks.MoreSlots
	Resource  string         // grants only; omitted if empty
	Waited    time.Duration  // grants only
	Grace     *time.Duration // the reattach grace period, in WebSocket grants; omitted if nil
}

// ListStatus has the Status of each change of a pool's list.
var ListStatus = map[locks.Op]string{
	locks.OpAddResources: "added", locks.OpRemoveResources: "removed", locks.OpDisable: "disabled", locks.OpEnable: "enabled",
}

// Append appends r as a JSON object.
func (r *Result) Append(b []byte) []byte {
	b = append(b, '{')
	if r.ID != 0 {
		b = append(strconv.AppendUint(append(b, `"id":`...), r.ID, 10), ',')
	}
	b = AppendString(append(b, `"status":`...), r.Status)
	if r.Key != "" {
		b = AppendString(append(b, `,"key":`...), r.Key)
	}
	switch r.Status {
	case "extended":
		b = Seconds(r.Lease).Append(append(b, `,"lease":`...))
	case "granted":
		b = strconv.AppendUint(append(b, `,"token":`...), uint64(r.Token), 10)
		b = Seconds(r.Lease).Append(append(b, `,"lease":`...))
		if n, ok := r.Slot.Number(); ok {
			b = strconv.AppendInt(append(b, `,"slot":`...), int64(n), 10)
			b = append(b, `,"slot_numbers":[`...)
			for n := range r.Slot.All(r.MoreSlots) {
				b = append(strconv.AppendInt(b, int64(n), 10), ',')
			}
			b[len(b)-1] = ']'
		}
		if r.Resource != "" {
			b = AppendString(append(b, `,"resource":`...), r.Resource)
		}
		if !r.Ticket.IsZero() {
			b = append(hex.AppendEncode(append(b, `,"ticket":"`...), r.Ticket[:]), '"')
		}
		b = Seconds(r.Waited).Append(append(b, `,"waited":`...))
		if r.Grace != nil {
			b = Seconds(*r.Grace).Append(append(b, `,"grace":`...))
		}
	}
	return append(b, '}')
}

// AppendString appends s as JSON encodes it.
func AppendString(b []byte, s string) []byte {
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			return append(b, JSON(strings.Clone(s))...) // cloning keeps s from escaping to the heap
		}
	}
	return append(append(append(b, '"'), s...), '"')
}
