//go:build linux

package cluster

import (
	"context"
	"net/http"
	"net/url"
	"syscall"
	"testing"
	"time"

	"holdfast/wire"
)

// With ack, the very first grant of a new active survives a crash that follows at once.
func TestKillRightAfterARoleChange(t *testing.T) {
	for name, leave := range map[string]func(*node){
		"switchover": func(n *node) { n.switchOver("n2") },
		"shutdown":   func(n *node) { n.life.signal(n.t, syscall.SIGTERM) },
		"crash":      func(n *node) { n.life.signal(n.t, syscall.SIGKILL) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newProxied(t, 3, "HOLDFAST_REPLICATION=ack")
			p.start()
			p.jitter(40 * time.Millisecond)
			one, two, next := p.nodes[0], p.nodes[1], p.nodes[2]
			if name == "switchover" {
				next = one
			}
			c := two.must()
			leave(one)
			token := two.firstGrant(c, "k")
			two.kill()

			next.awaitRole("active")
			c = next.must()
			next.done(c, try("k", longHold), wire.StatusNotGranted)
			next.done(c, extend("k", token, longHold), wire.StatusExtended)
		})
	}
}

// switchOver asks the active to hand over, as soon as it has that standby in sync.
func (n *node) switchOver(to string) {
	n.t.Helper()
	for end := time.Now().Add(patience); time.Now().Before(end); {
		r, err := n.set.http.PostForm(n.url()+"/v1/admin/handoff", url.Values{"to": {to}})
		if err != nil {
			n.t.Fatal(err)
		}
		r.Body.Close()
		if r.StatusCode == http.StatusAccepted {
			return
		}
	}
	n.t.Fatalf("%s did not start a switchover to %s", n.name, to)
}

// firstGrant asks for a key until the node has become active and grants it.
func (n *node) firstGrant(c *conn, key string) (token uint64) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	for {
		r, err := c.ask(ctx, try(key, longHold))
		if err != nil {
			n.t.Fatalf("acquire at %s: %v", n.name, err)
		}
		if r.Status == wire.StatusGranted {
			return r.Token
		}
		n.life.news(time.Millisecond)
	}
}
