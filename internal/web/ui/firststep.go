package ui

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
	"holdfast/internal/node/history"
	"holdfast/internal/web/basepath"
)

// firstStep is the hint that an unused node shows: two commands that take a lock.
type firstStep struct {
	Curl, Run      string
	Lease          string // of the curl line
	NeedsAuthToken bool
	UsesTLS        bool
}

const authTokenPlaceholder = "YOUR_AUTH_TOKEN"

// newFirstStep returns nil once a lock has been taken, or if no address is known at which to take one.
func (u *UI) newFirstStep(r *http.Request) *firstStep {
	if !u.isUnused() {
		return nil
	}
	address := u.ownAddress(r)
	if !u.servesOrForwards(r) { // holdfast run does not follow a standby from one URL to another
		address = u.cfg.ActiveURL(r)
	}
	if address == "" {
		return nil
	}
	address += basepath.Of(r.Context())
	step := &firstStep{NeedsAuthToken: u.cfg.Caller(r) != nil, UsesTLS: strings.HasPrefix(address, "https:")}
	curl, run := "curl -L", "holdfast run"
	if step.NeedsAuthToken {
		curl += " -H " + shellQuote("X-Holdfast-Auth: "+authTokenPlaceholder) // unlike Authorization, it survives a redirect
		run = "HOLDFAST_AUTH_TOKEN=" + authTokenPlaceholder + " " + run
	}
	lease := min(time.Minute, u.cfg.Node.Status().MaxLease)
	step.Lease = explain.RoughDuration(lease)
	step.Curl = curl + " -X POST " + shellQuote(fmt.Sprintf("%s/v1/acquire?key=first-lock&owner=me&lease=%g&wait=5", address, lease.Seconds()))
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

// ownAddress returns the URL at which r's browser reached this node or, if the Host header is not
// a plain address, the one that the node advertises. Any proxy may say that the scheme is https,
// because that affects only its own client's page.
func (u *UI) ownAddress(r *http.Request) string {
	scheme := "http://"
	if r.TLS != nil || strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https") {
		scheme = "https://"
	}
	if plainHost.MatchString(r.Host) {
		return scheme + r.Host
	}
	if advertised := u.cfg.Node.Status().HTTP; len(advertised) > 0 {
		return advertised[0]
	}
	return ""
}

// shellQuote returns text as one word for a POSIX shell.
func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
