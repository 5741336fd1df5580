package ui

import (
	"net/http"
	"regexp"
	"strings"

	"holdfast/internal/history"
	"holdfast/internal/locks"
	"holdfast/internal/web/basepath"
)

// firstStep is the hint that an unused node shows: two commands that take a lock.
type firstStep struct {
	Curl, Run      string
	NeedsAuthToken bool
	UsesTLS        bool
}

const authTokenPlaceholder = "YOUR_AUTH_TOKEN"

// newFirstStep returns nil once a lock has been taken.
func (u *UI) newFirstStep(r *http.Request) *firstStep {
	if !u.isUnused() {
		return nil
	}
	address := u.addressForShell(r)
	step := &firstStep{NeedsAuthToken: u.cfg.Caller(r) != nil, UsesTLS: strings.HasPrefix(address, "https:")}
	curl, run := "curl -L", "holdfast run"
	if step.NeedsAuthToken {
		curl += " -H " + shellQuote("X-Holdfast-Auth: "+authTokenPlaceholder) // unlike Authorization, it survives a redirect
		run = "HOLDFAST_AUTH_TOKEN=" + authTokenPlaceholder + " " + run
	}
	step.Curl = curl + " -X POST " + shellQuote(address+"/v1/acquire?key=first-lock&owner=me&lease=60&wait=5")
	step.Run = run + " first-job --addr " + shellQuote(address) + " -- sleep 30"
	return step
}

// isUnused reports whether the node can serve a first lock, and has no trace of an earlier one.
func (u *UI) isUnused() bool {
	const rankBits = 3 // the low bits of a token name the node that issued it
	st := u.cfg.Node.Status()
	if !st.Synced || st.Stats.Keys > 0 || st.Counts[locks.Granted.String()] > 0 || st.Stats.Highest>>rankBits > st.Epoch>>rankBits {
		return false
	}
	records, _ := u.cfg.Node.History().Find(history.Query{Limit: 1}) // of earlier epochs
	return len(records) == 0
}

// plainHost matches a host name or an IP address, with an optional port.
var plainHost = regexp.MustCompile(`^(\w[\w.-]*|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?$`)

// addressForShell returns the URL at which r's browser reached this node or, if the Host header is not
// a plain address, the one that the node advertises. Any proxy may say that the scheme is https,
// because that affects only its own client's page.
func (u *UI) addressForShell(r *http.Request) string {
	scheme := "http://"
	if r.TLS != nil || strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https") {
		scheme = "https://"
	}
	address := scheme + "localhost:7621"
	if plainHost.MatchString(r.Host) {
		address = scheme + r.Host
	} else if advertised := u.cfg.Node.Status().HTTP; len(advertised) > 0 {
		address = advertised[0]
	}
	return address + basepath.Of(r.Context())
}

// shellQuote returns text as one word for a POSIX shell.
func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
