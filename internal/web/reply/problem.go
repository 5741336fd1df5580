package reply

import (
	"net/http"
	"strconv"
	"strings"

	"holdfast/internal/locks"
)

// Problem is the body of every error response (RFC 9457).
type Problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	Code   string `json:"code"`
	Extensions
}

// Extensions are the optional members of a Problem (RFC 9457 extension members).
type Extensions struct {
	Field    string      `json:"field,omitempty"` // for bad-request: the invalid field
	Key      string      `json:"key,omitempty"`
	Reason   string      `json:"reason,omitempty"`   // for not-granted: held, timeout or cancelled
	Replaced bool        `json:"replaced,omitempty"` // for cancelled: another request used the ticket, which is still queued
	Holder   *HolderName `json:"holder,omitempty"`   // for not-granted: a holder, if the caller may read the key
	Disabled *Disabled   `json:"disabled,omitempty"` // instead of a holder, if all matching resources are disabled
	Token    locks.Token `json:"token,omitempty"`    // for already-granted: the grant's fencing token
	Slots    uint16      `json:"slots,omitempty"`    // for mode-mismatch: the key's current slots
	Limit    string      `json:"limit,omitempty"`    // for limit: the name of the limit
	Setting  string      `json:"setting,omitempty"`  // the setting that would change the result
	Role     string      `json:"role,omitempty"`     // for health checks
	Checks   []Check     `json:"checks,omitempty"`   // for verbose health checks
}

// Disabled names a disabled resource of a pool.
type Disabled struct {
	Resource string `json:"resource"`
	Reason   string `json:"reason"`
}

// Check is the result of one health check.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail"`
}

// Fail returns the error response for a problem code.
func Fail(code, detail string) *Response { return FailWith(code, detail, Extensions{}) }

// FailWith is like Fail, with extension members. It adds Retry-After: 1 to a 503.
func FailWith(code, detail string, f Extensions) *Response {
	kind := Kinds[code]
	res := &Response{Status: kind.Status, Plain: detail, Body: &Problem{
		Type: "/problems/" + code, Title: kind.Title, Status: kind.Status, Detail: detail, Code: code, Extensions: f,
	}}
	if kind.Status == http.StatusServiceUnavailable {
		res.With("Retry-After", "1")
	}
	return res
}

// Invalid returns a bad-request response about a field. The name may come from the client, so it is
// truncated and, if unusual, quoted.
func Invalid(field, detail string) *Response {
	if field == "" {
		return Fail(BadRequest, detail)
	}
	field = Truncate(field, 64)
	shown := field
	if strings.Trim(field, "abcdefghijklmnopqrstuvwxyz_") != "" {
		shown = strconv.Quote(field)
	}
	return FailWith(BadRequest, shown+": "+detail, Extensions{Field: field})
}

// Stopping is the response of a node that is shutting down.
func Stopping() *Response {
	return Fail(Unavailable, "this node is stopping: retry, at another node if there is one")
}
