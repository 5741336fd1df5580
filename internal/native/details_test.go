package native

import (
	"strings"
	"testing"

	"holdfast/internal/auth"
	"holdfast/internal/node"
	"holdfast/wire"
)

// The holder's label goes only to a client that asks for details and may read the key, and its value
// to nobody.
func TestNotGrantedNamesTheHolder(t *testing.T) {
	for _, tt := range []struct {
		rights  auth.Rights
		options wire.Options
		want    string
	}{
		{auth.Rights{Scope: auth.Lock | auth.Read}, wire.OptionDetails, "request-7"},
		{auth.Rights{Scope: auth.Lock | auth.Read, Prefixes: []string{"k"}}, wire.OptionDetails, "request-7"},
		{auth.Rights{Scope: auth.Lock}, wire.OptionDetails, ""},
		{auth.Rights{Scope: auth.Lock | auth.Read}, 0, ""},
	} {
		withFakeClock(t, func(t *testing.T) {
			secret := []byte("secret")
			c := startFixture(t, inMemory, func(_ *node.Config, cfg *Config) {
				cfg.Auth = auth.NewGuard([]auth.Token{{Name: "shop", Hash: auth.HashOf(secret), Rights: tt.rights}})
			}).connect("c")
			holder, waiter := acquireRequest(1, "k"), acquireRequest(0, "k")
			holder.Owner, holder.Value, holder.Flags = []byte("request-7"), []byte("a value"), wire.FlagValue
			waiter.WaitMS = 10
			hello := wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: secret, Owner: []byte("service"), Options: tt.options}
			c.send(hello, holder, tryRequest(2, "k"), waiter, tryRequest(0, "k")) // the last reply is held back for the waiter's
			c.nextReply()
			c.nextReply()
			for range 3 {
				if r := c.nextReply(); r.Status != wire.StatusNotGranted || string(r.Detail) != tt.want {
					t.Errorf("%+v: %v", tt, r)
				}
			}
		})
	}
}

func TestOwnerOfAnAcquireIsCheckedAndCounted(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		f := startFixture(t, inMemory, func(cfg *node.Config, _ *Config) { cfg.Table.MaxOwnerBytes = 600 })
		c := f.connectWithHello("service")
		acquire := func(key, owner string) wire.Reply {
			r := acquireRequest(1, key)
			r.Owner = []byte(owner)
			c.send(r)
			return c.nextReply()
		}
		longest := strings.Repeat("x", wire.MaxOwnerBytes)
		for _, bad := range []string{longest + "x", "a\nb", "\xff"} {
			if r := acquire("a", bad); r.Code != wire.CodeBadArgument {
				t.Errorf("%q: %v", bad, r)
			}
		}
		first := acquire("a", longest)
		if r := acquire("b", "other"); first.Status != wire.StatusGranted || r.Code != wire.CodeLimit {
			t.Fatalf("%v, and then %v; want a grant, and then the limit", first, r)
		}
		c.send(releaseRequest(2, "a", first.Token))
		c.nextReply()
		acquire("b", "")
		if v, _, _ := f.node.View([]byte("b"), 1, 0); len(v.Holders) != 1 || v.Holders[0].Origin.Owner != "service" {
			t.Errorf("after the release, and without a label: %+v", v)
		}
	})
}
