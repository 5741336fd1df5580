package conformance

import (
	"fmt"
	"slices"
	"time"

	"holdfast/wire"
)

// What a script says about frames.

// match says whether a request is the one that is waited for.
type match func(r *request) bool

func op(o wire.Op) match { return func(r *request) bool { return r.Op == o } }

func of(o wire.Op, key string) match {
	return func(r *request) bool { return r.Op == o && string(r.Key) == key }
}

// arrives waits for a request and takes it out of the inbox.
func (b *bench) arrives(what string, within time.Duration, m match) *request {
	var found *request
	b.until(what, within, func() bool {
		found = b.take(m)
		return found != nil
	})
	return found
}

// acquireOf waits for the acquire of key.
func (b *bench) acquireOf(key string) *request {
	return b.arrives(fmt.Sprintf("an acquire of %q", key), soon, of(wire.OpAcquire, key))
}

// releaseOf waits for the release of key, whose token must be right.
func (b *bench) releaseOf(key string, token uint64) *request {
	what := fmt.Sprintf("a release of %q with token %d", key, token)
	r := b.arrives(what, soon, of(wire.OpRelease, key))
	b.check(r.Token == token, what, "%v", r)
	return r
}

// take returns the first request in the inbox that matches, or nil.
func (b *bench) take(m match) *request {
	b.net.mu.Lock()
	defer b.net.mu.Unlock()
	for i, r := range b.net.inbox {
		if m(r) {
			b.net.inbox = slices.Delete(b.net.inbox, i, i+1)
			return r
		}
	}
	return nil
}

// none checks that no request that matches comes for d.
func (b *bench) none(expected string, d time.Duration, m match) {
	var found *request
	if b.happens(d, func() bool { found = b.take(m); return found != nil }) {
		b.fail(expected, "%v", found)
	}
}

// grant answers an acquire with a new token, which it returns.
func (b *bench) grant(r *request, lease time.Duration) uint64 {
	b.token += 8
	r.reply(wire.Reply{Status: wire.StatusGranted, Token: b.token, LeaseMS: uint32(lease.Milliseconds())})
	return b.token
}

// released answers a release.
func (r *request) released() { r.reply(wire.Reply{Status: wire.StatusReleased}) }

// moved is an answer that names n, or nobody.
func moved(n *node) wire.Reply {
	a := wire.Reply{Status: wire.StatusMoved}
	if n != nil {
		a.Addr, a.Node = []byte(n.addr), []byte(n.name)
	}
	return a
}

// refusal is an answer with an error.
func refusal(code wire.Code, message string) wire.Reply {
	return wire.Reply{Status: wire.StatusError, Code: code, Message: []byte(message)}
}

// denyExcept returns a standing order that leaves the requests for key to the script and
// denies the rest, such as a client's probes for the active node.
func denyExcept(key string) func(r *request) *wire.Reply {
	return func(r *request) *wire.Reply {
		if string(r.Key) == key {
			return nil
		}
		return denial(r)
	}
}

// denial is the response of an active node at which another client holds r's key.
func denial(r *request) *wire.Reply {
	if r.Op == wire.OpAcquire {
		return &wire.Reply{Status: wire.StatusNotGranted}
	}
	return &wire.Reply{Status: wire.StatusNone}
}

// other returns the connection to n that is not c.
func (b *bench) other(c *conn) *conn {
	for _, o := range c.node.welcomed() {
		if o != c {
			return o
		}
	}
	b.fail("a second connection to "+c.node.name, "none stands")
	return nil
}
