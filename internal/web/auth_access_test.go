package web

import (
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
)

func TestWaitingAcquireLosesItsRights(t *testing.T) {
	narrowed := []auth.Token{{Name: "ci", Hash: auth.HashOf([]byte("s3cret")), Scope: auth.Lock, Prefixes: []string{"other/"}}}
	for name, c := range map[string]struct {
		query, want string
		tokens      []auth.Token
		waiters     int // expected right after the tokens are reloaded
	}{
		"revoked":               {"", "401", nil, 0},
		"revoked while polling": {"&poll=20", "401", nil, 0},
		"revoked with a ticket": {"&ticket=0000000000000000000000000000000a", "401", nil, 1},
		"prefix changed":        {"", "403", narrowed, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				guard := guardWithTokens(map[string]auth.Token{"s3cret": {Name: "ci", Rights: auth.Rights{Scope: auth.Lock}}})
				p := newPipeServer(t, Config{Auth: guard})
				defer p.shutdown()
				p.server.runCommand(nil, locks.Origin{}, locks.Command{Op: locks.OpAcquire, Key: []byte("k"), Lease: time.Second})
				waiter := p.dial("POST /v1/acquire?lease=30&key=k" + c.query + " HTTP/1.1\r\nHost: localhost\r\nX-Holdfast-Auth: s3cret\r\n\r\n")
				if p.waiterCount() != 1 {
					t.Fatal("the acquire is not queued")
				}
				guard.Replace(c.tokens)
				if got := p.waiterCount(); got != c.waiters {
					t.Errorf("%d waiters, want %d", got, c.waiters)
				}
				p.wantResponse(waiter, c.want+" {")
				time.Sleep(2 * p.server.reattachGrace)
				if p.holderCount("k") != 0 {
					t.Error("the key is held")
				}
			})
		})
	}
}

// A fencing token can be derived from its grant time, so a listing must be identical wherever
// within a millisecond the grant happened.
func TestListingHidesTheGrantTime(t *testing.T) {
	page := func(column string, offset time.Duration) (body string) {
		synctest.Test(t, func(t *testing.T) {
			advanceToTokenClock()
			s := newServer(t, Config{Auth: guardWithTokens(map[string]auth.Token{"s3cret": {Name: "ci", Rights: auth.Rights{Scope: auth.Read}}})}, nil)
			time.Sleep(time.Millisecond + offset)
			for _, key := range []string{"a", "b"} {
				s.runCommand(nil, locks.Origin{}, locks.Command{Op: locks.OpAcquire, Key: []byte(key)})
			}
			time.Sleep(time.Second + 500*time.Microsecond - offset)
			rec, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/locks?limit=1&sort="+column, nil)
			r.Header.Set("X-Holdfast-Auth", "s3cret")
			s.Handler().ServeHTTP(rec, r)
			body = rec.Body.String()
		})
		return body
	}
	for _, column := range []string{"held_for", "lease"} {
		early, late := page(column, 100*time.Microsecond), page(column, 900*time.Microsecond)
		if early != late || !strings.Contains(early, `"next_cursor":"`) {
			t.Errorf("sort=%s:\n%s%s", column, early, late)
		}
	}
}

// The IPv6 zone is stripped: it is free text of any length, and the address is stored with every
// lock.
func TestForwardedAddressHasNoZone(t *testing.T) {
	s := newServer(t, Config{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}, nil)
	long := "fe80::1%" + strings.Repeat("z", 10_000)
	for _, hop := range []string{long, "[" + long + "]", "[" + long + "]:80"} {
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("X-Forwarded-For", hop)
		if got := s.clientAddr(r); got != "fe80::1" {
			t.Errorf("remote is %.30q (%d bytes)", got, len(got))
		}
	}
}
