package link

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/replica"
)

// reloadable is a node's secrets, which a test can change while it runs.
type reloadable struct{ atomic.Pointer[[]string] }

func (r *reloadable) set(secrets ...string) { r.Store(&secrets) }
func (r *reloadable) option(c *Config)      { c.Secrets = func() []string { return *r.Load() } }

func TestRetiredSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const old = "the one of last year"
		var ofA, ofB reloadable
		ofA.set(old)
		ofB.set(old)
		net := newNetwork()
		net.start(t, 1, 2, deaf, ofB.option)
		a := net.start(t, 0, 2, ofA.option)
		a.owner.wantLinks(t, "up 1 dialled")
		var reported atomic.Pointer[replica.RetiredLinks]
		a.owner.then(func(in replica.Input) {
			if in, ok := in.(replica.RetiredLinks); ok {
				reported.Store(&in)
			}
		})
		expect := func(want ...replica.RetiredLink) {
			t.Helper()
			if got := reported.Load(); got == nil || !slices.Equal(got.Links, want) {
				t.Fatalf("reported %v, want %v", got, want)
			}
		}

		ofA.set(secret, old)
		time.Sleep(time.Minute)
		a.owner.want(t) // the old secret is still accepted

		ofA.set(secret)
		time.Sleep(replaceGrace)
		a.owner.want(t) // the peer has time to reload too
		time.Sleep(2 * time.Second)
		expect(replica.RetiredLink{Link: 1, Rejected: true})

		// A new link to the peer does not vouch for the old one.
		ofB.set(secret, old)
		time.Sleep(time.Second)
		if told := a.owner.take(); !slices.Contains(told, "up 2 dialled") || slices.Contains(told, "down 1") {
			t.Fatalf("told %q, want a second link beside the first", told)
		}
		expect(replica.RetiredLink{Link: 1})

		a.tr.Push(replica.CloseLink{Link: 1})
		time.Sleep(time.Second)
		expect()
		a.owner.take()
		time.Sleep(time.Minute)
		a.owner.want(t)
	})
}
