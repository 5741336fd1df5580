package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// On each transport, a holder learns that another client is waiting and yields the lock.
func TestHolderYieldsWhenContended(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	for name, hold := range map[string]func(t *testing.T, key string) (token uint64, awaitContended func()){
		"native": func(t *testing.T, key string) (uint64, func()) {
			c := harness.Dial(t, d.nativeAddr, "")
			r := harness.Acquire(key, time.Hour)
			r.Flags = wire.FlagContended
			token := c.RoundTrip(r).Token
			return token, func() {
				if r := c.Read(); r.Op != wire.OpContended || string(r.Key) != key || r.Token != token || r.Waiters != 1 {
					t.Errorf("got %+v", r)
				}
			}
		},
		"websocket": func(t *testing.T, key string) (token uint64, awaitContended func()) {
			ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
			t.Cleanup(cancel)
			ws, _, err := websocket.Dial(ctx, "ws"+strings.TrimPrefix(d.baseURL, "http")+"/v1/ws", &websocket.DialOptions{Subprotocols: []string{"holdfast.v1"}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { ws.CloseNow() })
			if err := ws.Write(ctx, websocket.MessageText, fmt.Appendf(nil, `{"op":"acquire","lease":30,"id":1,"key":%q,"contended":true}`, key)); err != nil {
				t.Fatal(err)
			}
			await := func(push string) {
				for {
					_, message, err := ws.Read(ctx)
					if err != nil {
						t.Fatalf("waited for %s: %v", push, err)
					}
					if strings.HasPrefix(string(message), push) {
						return
					}
				}
			}
			await(`{"id":1,"status":"granted"`)
			return d.get("/v1/lock", "key", key).Holders[0].Token, func() { await(`{"push":"contended"`) }
		},
		"http": func(t *testing.T, key string) (uint64, func()) {
			return d.post("/v1/acquire", "key", key, "lease", "30").Token, func() { d.awaitWaiters(key, 1) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			token, awaitContended := hold(t, name)
			next := harness.Dial(t, d.nativeAddr, "")
			next.Send(harness.Acquire(name, time.Hour))
			awaitContended()
			if a := d.post("/v1/release", "key", name, "token", fmt.Sprint(token)); a.Code != 200 {
				t.Errorf("the release got the response %s", a.Body)
			}
			if r := next.ReadResponse(); r.Status != wire.StatusGranted {
				t.Errorf("the next waiter got the response %c", r.Status)
			}
		})
	}
}
