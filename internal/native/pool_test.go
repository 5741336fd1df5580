package native

import (
	"testing"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/wire"
)

type discardSink struct{}

func (discardSink) Push(*locks.Reply) {}

// startLab starts a node with the pool "lab", and returns a function that sends a request with those
// rights, as the identity of that name.
func startLab(t *testing.T, scopes map[string]auth.Scope, change func(*node.Config)) func(name string, r wire.Request) wire.Reply {
	var tokens []auth.Token
	for name, scope := range scopes {
		tokens = append(tokens, auth.Token{Name: name, Hash: auth.HashOf([]byte(name)), Rights: auth.Rights{Scope: scope}})
	}
	f := startFixture(t, inMemory, func(nodeCfg *node.Config, cfg *Config) {
		cfg.Auth = auth.NewGuard(tokens)
		change(nodeCfg)
	})
	admin := f.node.Open(locks.Origin{}, discardSink{})
	admin.Do([]locks.Command{{Op: locks.OpAddResources, Key: []byte("lab"), Resources: []string{"a", "b"}}})
	admin.Close()
	return func(name string, r wire.Request) wire.Reply {
		c := f.connect(name)
		r.Key = []byte("lab")
		c.send(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(name), Options: wire.OptionDetails}, r)
		if welcome := c.nextReply(); welcome.Features&wire.FeaturePools == 0 {
			t.Errorf("the welcome lacks pools: %v", welcome)
		}
		return c.nextReply()
	}
}

func TestPoolRequests(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		scopes := map[string]auth.Scope{"job": auth.Lock, "other": auth.Lock | auth.Read, "admin": auth.Operate}
		do := startLab(t, scopes, func(cfg *node.Config) { cfg.Table.OwnerOnly = false })
		try := func(pattern string) wire.Request {
			return wire.Request{Op: wire.OpAcquire, ID: 1, Flags: wire.FlagTry, Resource: []byte(pattern)}
		}
		disable := func(name string) wire.Request {
			return wire.Request{Op: wire.OpDisable, Resource: []byte(name), Value: []byte("no battery")}
		}
		enable := func(name string, disabling uint64) wire.Request {
			return wire.Request{Op: wire.OpEnable, Resource: []byte(name), Token: disabling}
		}
		expect := func(got wire.Reply, status wire.Status, code wire.Code, texts string) uint64 {
			t.Helper()
			if got.Status != status || got.Code != code || string(got.Resource)+string(got.DisabledFor) != texts {
				t.Errorf("got %v, want status %c, code %d and %q", got, status, code, texts)
			}
			return got.Token
		}
		expect(do("job", try("*")), wire.StatusGranted, 0, "a")
		expect(do("job", try("")), wire.StatusError, wire.CodeMismatch, "")
		expect(do("job", try("c*")), wire.StatusError, wire.CodeBadArgument, "")
		expect(do("job", wire.Request{Op: wire.OpAcquire, Resource: []byte("b")}), wire.StatusError, wire.CodeBadArgument, "") // no id
		if holder, _, _ := wire.NextHolder(do("other", wire.Request{Op: wire.OpHolders, ID: 1}).Holders); string(holder.Resource) != "a" {
			t.Errorf("the holder is %+v", holder)
		}

		expect(do("other", disable("a")), wire.StatusError, wire.CodeNotAllowed, "")
		expect(do("job", disable("b")), wire.StatusError, wire.CodeNotAllowed, "")
		expect(do("job", disable("a")), wire.StatusDone, 0, "")
		expect(do("admin", disable("b")), wire.StatusDone, 0, "")
		expect(do("other", try("b")), wire.StatusNotGranted, 0, "bno battery")
		expect(do("job", try("b")), wire.StatusNotGranted, 0, "") // it may not read

		expect(do("job", enable("a", 0)), wire.StatusError, wire.CodeNotAllowed, "")
		first := expect(do("admin", enable("b", 0)), wire.StatusDisabled, 0, "")
		expect(do("admin", disable("b")), wire.StatusDone, 0, "")
		expect(do("admin", enable("b", first)), wire.StatusDone, 0, "")
		second := expect(do("admin", enable("b", 0)), wire.StatusDisabled, 0, "")
		expect(do("admin", enable("b", second)), wire.StatusDone, 0, "")
		expect(do("admin", enable("b", 0)), wire.StatusDone, 0, "")
		expect(do("job", try("*")), wire.StatusGranted, 0, "b")
	})
}

func TestPoolsNeedTheClusterVersion(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		do := startLab(t, map[string]auth.Scope{"job": auth.Lock}, func(cfg *node.Config) { cfg.MaxClusterVersion = new(locks.VersionPools - 1) })
		r := do("job", wire.Request{Op: wire.OpAcquire, ID: 1, Resource: []byte("*")})
		if want := "pools need cluster version 5, but the cluster is at 4; n1 has HOLDFAST_MAX_CLUSTER_VERSION=4"; r.Code != wire.CodeUpgradeNeeded || string(r.Message) != want {
			t.Errorf("got %v", r)
		}
	})
}
