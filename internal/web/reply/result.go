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
	ID     uint64 // of a WebSocket request; 0: omitted
	Status string
	Key    string // "": omitted

	Token  locks.Token    // of a grant
	Lease  time.Duration  // of a grant or an extension
	Ticket locks.Ticket   // of a grant; zero: omitted
	Waited time.Duration  // of a grant
	Grace  *time.Duration // of a WebSocket grant: the reattach grace; nil: omitted
}

// Append appends r as a JSON object.
func (r *Result) Append(b []byte) []byte {
	b = append(b, '{')
	if r.ID != 0 {
		b = append(strconv.AppendUint(append(b, `"id":`...), r.ID, 10), ',')
	}
	b = appendString(append(b, `"status":`...), r.Status)
	if r.Key != "" {
		b = appendString(append(b, `,"key":`...), r.Key)
	}
	switch r.Status {
	case "extended":
		b = Seconds(r.Lease).append(append(b, `,"lease":`...))
	case "granted":
		b = strconv.AppendUint(append(b, `,"token":`...), uint64(r.Token), 10)
		b = Seconds(r.Lease).append(append(b, `,"lease":`...))
		if !r.Ticket.IsZero() {
			b = append(hex.AppendEncode(append(b, `,"ticket":"`...), r.Ticket[:]), '"')
		}
		b = Seconds(r.Waited).append(append(b, `,"waited":`...))
		if r.Grace != nil {
			b = Seconds(*r.Grace).append(append(b, `,"grace":`...))
		}
	}
	return append(b, '}')
}

func appendString(b []byte, s string) []byte {
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			return append(b, JSON(strings.Clone(s))...) // the copy lets s stay on the stack
		}
	}
	return append(append(append(b, '"'), s...), '"')
}
