package bench

import (
	"cmp"
	"fmt"

	"holdfast/wire"
)

var opNames = map[wire.Op]string{wire.OpAcquire: "acquire", wire.OpRelease: "release", wire.OpPing: "ping"}

// appendJSONFields appends the JSON members of an acquire or a release. A run's keys need no escaping.
func appendJSONFields(b []byte, r *wire.Request) []byte {
	if r.Op == wire.OpRelease {
		return fmt.Appendf(b, `"key":"%s","token":%d`, r.Key, r.Token)
	}
	b = fmt.Appendf(b, `"key":"%s","lease":%g`, r.Key, float64(r.LeaseMS)/1000)
	if r.Ticket != (wire.Ticket{}) {
		b = fmt.Appendf(b, `,"ticket":"%x"`, r.Ticket[:])
	}
	if r.Flags&wire.FlagTry != 0 {
		return append(b, `,"try":true`...)
	}
	return fmt.Appendf(b, `,"wait":%g`, float64(r.WaitMS)/1000)
}

// jsonResponse holds the fields that a run needs from any JSON response or push.
type jsonResponse struct {
	ID       uint32  `json:"id"`
	Status   any     `json:"status"` // a status string, or the status code of an HTTP problem
	Push     string  `json:"push"`
	Code     string  `json:"code"`
	Detail   string  `json:"detail"`
	Token    uint64  `json:"token"`
	MaxLease float64 `json:"max_lease"`
}

var (
	statusByName = map[string]wire.Status{
		"granted": wire.StatusGranted, "released": wire.StatusReleased, "pong": wire.StatusPong,
		"not-granted": wire.StatusNotGranted, "not-holder": wire.StatusNone, "moved": wire.StatusMoved, "no-active": wire.StatusMoved,
	}
	errorCodeByName = map[string]wire.Code{
		"bad-request": wire.CodeBadArgument, "unauthenticated": wire.CodeUnauthenticated, "not-allowed": wire.CodeNotAllowed,
		"limit": wire.CodeLimit, "internal": wire.CodeInternal,
	}
)

func (res *jsonResponse) toReply() wire.Reply {
	if res.Push != "" {
		return wire.Reply{Status: wire.StatusPush}
	}
	status, _ := res.Status.(string)
	r := wire.Reply{ID: res.ID, Token: res.Token, Code: errorCodeByName[res.Code], Message: []byte(res.Detail)}
	r.Status = cmp.Or(statusByName[cmp.Or(res.Code, status)], wire.StatusError)
	if r.Status == wire.StatusPong {
		r.Op = wire.OpPing
	}
	return r
}
