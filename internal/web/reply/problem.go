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
	Facts
}

// Facts are the members that only some problems have.
type Facts struct {
	Field   string      `json:"field,omitempty"` // bad-request: the offending input
	Key     string      `json:"key,omitempty"`
	Reason  string      `json:"reason,omitempty"`  // not-granted
	Token   locks.Token `json:"token,omitempty"`   // already-granted
	Slots   uint16      `json:"slots,omitempty"`   // mode-mismatch: the key's current slots
	Limit   string      `json:"limit,omitempty"`   // limit: which one
	Setting string      `json:"setting,omitempty"` // the setting that would change the result
	Role    string      `json:"role,omitempty"`    // health
	Checks  []Check     `json:"checks,omitempty"`  // health
}

// Check is the result of one health check.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail"`
}

// Fail returns the error response with that code.
func Fail(code, detail string) *Response { return FailWith(code, detail, Facts{}) }

// FailWith is Fail with further members. A 503 tells the client to retry in a second.
func FailWith(code, detail string, f Facts) *Response {
	kind := Kinds[code]
	res := &Response{Status: kind.Status, Plain: detail, Body: &Problem{
		Type: "/problems/" + code, Title: kind.Title, Status: kind.Status, Detail: detail, Code: code, Facts: f,
	}}
	if kind.Status == http.StatusServiceUnavailable {
		res.With("Retry-After", "1")
	}
	return res
}

// Invalid returns a bad-request response about a field, whose name may be any client text.
func Invalid(field, what string) *Response {
	if field == "" {
		return Fail(BadRequest, what)
	}
	field = Shorten(field, 64)
	shown := field
	if strings.Trim(field, "abcdefghijklmnopqrstuvwxyz_") != "" {
		shown = strconv.Quote(field)
	}
	return FailWith(BadRequest, shown+": "+what, Facts{Field: field})
}

// Stopping is the response of a node that is shutting down.
func Stopping() *Response {
	return Fail(Unavailable, "this node is stopping: retry, at another node if there is one")
}
