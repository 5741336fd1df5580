package access

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// redisPrefix begins the keys of a fixture, so that the Redis proxy can name them.
const redisPrefix = "app/0/"

// fixture is a key that alice holds and waits for, and a free key.
type fixture struct {
	cluster                *cluster
	conn                   *harness.Conn // of the holder and the waiter
	held, free             string
	pool                   string // "" unless addPool has run
	owner, value           string
	token                  uint64
	heldTicket, waitTicket wire.Ticket
	waitID                 uint32 // of the waiting request, on conn
}

func (c *cluster) newFixture(t *testing.T) *fixture {
	t.Helper()
	n := c.fixtures.Add(1)
	f := &fixture{
		cluster: c, conn: harness.DialRaw(t, c.active.NativeAddr),
		held: fmt.Sprintf("%sheld%d.", redisPrefix, n), free: fmt.Sprintf("%sfree%d.", redisPrefix, n),
		owner: fmt.Sprintf("owner%d.", n), value: fmt.Sprintf("value%d.", n),
	}
	rand.Read(f.heldTicket[:])
	rand.Read(f.waitTicket[:])
	f.conn.Do(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(credential{"alice", "lock", "app"}.secret()), Owner: []byte(f.owner)})
	acquire := harness.Acquire(f.held, time.Hour)
	acquire.Flags, acquire.Value, acquire.Ticket = wire.FlagValue, []byte(f.value), f.heldTicket
	if f.token = f.conn.Do(acquire).Token; f.token == 0 {
		t.Fatalf("%s was not granted", f.held)
	}
	acquire.Ticket = f.waitTicket
	f.waitID = f.conn.Send(acquire)
	f.conn.RoundTrip(harness.Release(f.held, 1)) // answered once the standby has the waiter
	return f
}

// fixtureFor returns a new fixture if op reaches the lock table, and otherwise the shared one.
func (c *cluster) fixtureFor(t *testing.T, op operation) *fixture {
	if op.op == 0 {
		return c.shared
	}
	f := c.newFixture(t)
	if strings.Contains(op.request, "$POOL") {
		f.addPool(t)
	}
	return f
}

// addPool adds a pool with the resources "on" and "off", of which the second is disabled.
func (f *fixture) addPool(t *testing.T) {
	f.pool = f.free + "pool"
	for _, request := range []string{`POST /v1/pool/add?key=$POOL&resources=["on","off"]`, "POST /v1/disable?key=$POOL&resource=off&reason=r"} {
		if response := f.cluster.do(t, f.cluster.active, f.fill(request), tokenHeader(operator)); response.status != 200 {
			t.Fatalf("%s: %v", request, response)
		}
	}
}

// stateFor is state, but spares the requests for the shared fixture, which is compared only once.
func (f *fixture) stateFor(t *testing.T, op operation) string {
	if op.op == 0 {
		return ""
	}
	return f.state(t)
}

// fill replaces the placeholders in a request or an expected response.
func (f *fixture) fill(text string) string {
	return strings.NewReplacer(
		"$HELD", f.held, "$FREE", f.free, "$RHELD", f.held[len(redisPrefix):], "$RFREE", f.free[len(redisPrefix):],
		"$OWNER", f.owner, "$VALUE", f.value, "$TOKEN", fmt.Sprint(f.token), "$WAITID", fmt.Sprint(f.waitID),
		"$GRANTTICKET", hex.EncodeToString(f.heldTicket[:]), "$WAITTICKET", hex.EncodeToString(f.waitTicket[:]),
		"$POOL", f.pool, "$SOON", fmt.Sprint(time.Now().Unix()+300),
	).Replace(text)
}

// state describes the holders and waiters of the held key, and the free key or the pool, without what changes as time passes.
func (f *fixture) state(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	for _, key := range []string{f.held, cmp.Or(f.pool, f.free)} {
		var view struct {
			Holders []struct {
				Token       uint64
				Remote      string
				Lease       float64
				ExtendedAgo *float64 `json:"extended_ago"`
			}
			Waiters   []struct{ Ticket, Remote string }
			Resources []struct{ Name, State string }
		}
		response := f.cluster.do(t, f.cluster.active, "GET /v1/lock?key="+key, tokenHeader(operator))
		if err := json.Unmarshal([]byte(response.body), &view); err != nil || response.status != 200 {
			t.Fatalf("view %s: %v", key, response)
		}
		fmt.Fprintf(&text, "%s: resources %v, waiters %v", key, view.Resources, view.Waiters)
		for _, h := range view.Holders {
			fmt.Fprintf(&text, ", held by %s with %d, extended %t, long lease %t", h.Remote, h.Token, h.ExtendedAgo != nil, h.Lease > 1800)
		}
		text.WriteString("\n")
	}
	return text.String()
}
