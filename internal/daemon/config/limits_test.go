package config

import (
	"testing"

	"holdfast/internal/test/testenv"
)

func TestConnectionLimit(t *testing.T) {
	for _, c := range []struct {
		wanted      int
		each        int
		descriptors uint64
		want        int
	}{
		{50_000, 1, 1 << 20, 50_000}, {50_000, 1, 51_152, 50_000}, {50_000, 1, 51_151, 49_999}, {50_000, 1, 20_000, 18_848},
		{50_000, 1, 1024, 784}, {50_000, 1, 256, 32}, {50_000, 1, 168, 10}, {50_000, 3, 163_840, 50_000},
		{50_000, 1, 128, 1}, {50_000, 1, 3, 1}, {1, 1, 1 << 63, 1}, {50_000, 2, 20_000, 9_424}, {50_000, 2, 129, 1},
	} {
		if got := fitConnections(c.wanted, c.each, c.descriptors); got != c.want {
			t.Errorf("%d wanted, %d descriptors: got %d, want %d", c.wanted, c.descriptors, got, c.want)
		}
	}
}

func TestDefaultsFitTheMemoryLimit(t *testing.T) {
	testenv.Set(t, "HOLDFAST_MAX_WAITERS=1000000")
	if s := Load(Sources{Memory: 1 << 30}); s.MaxKeys/100_000 != 16 || s.MaxWaiters != 1_000_000 || s.MaxHolders != s.MaxKeys || len(s.Lowered) != 6 {
		t.Errorf("1 GiB: %d waiters, lowered %q", s.MaxWaiters, s.Lowered)
	}
	if s := Load(Sources{Memory: 1 << 40}); len(s.Lowered) > 0 || s.MaxKeys != 10_000_000 {
		t.Errorf("1 TiB: %d keys, lowered %q", s.MaxKeys, s.Lowered)
	}
	testenv.Set(t, "HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_PEERS=a=http://a:1,b=http://b:1", behindProxyEnv)
	if s := Load(Sources{Memory: 1 << 30}); s.MaxConnections != 5461 || s.MaxKeys/100_000 != 5 {
		t.Errorf("1 GiB in a priority cluster with forwarding: %d connections, %d keys", s.MaxConnections, s.MaxKeys)
	}
	testenv.Set(t, "HOLDFAST_CLUSTER_MODE=raft")
	if s := Load(Sources{Memory: 1 << 30}); s.MaxKeys/100_000 != 7 {
		t.Errorf("1 GiB in Raft mode: %d keys", s.MaxKeys)
	}
}

func TestHoldersFollowTheKeyLimit(t *testing.T) {
	testenv.Set(t, "HOLDFAST_MAX_KEYS=100000000")
	for _, memory := range []int64{0, 1 << 30} {
		if s := Load(Sources{Memory: memory}); s.MaxHolders != s.MaxKeys || s.MaxOwnerBytes < 11<<30 {
			t.Errorf("memory %d: %d holders, %d owner bytes", memory, s.MaxHolders, s.MaxOwnerBytes)
		}
	}
	testenv.Set(t, "HOLDFAST_MAX_KEYS=100")
	if s := Load(Sources{}); s.MaxHolders != 10_000_000 {
		t.Errorf("few keys lowered the holders to %d", s.MaxHolders)
	}
}

// The peer hello omits newer limits unless the operator set them, so that it matches that of a
// release without them.
func TestPeersCompareOnlyExplicitNewLimits(t *testing.T) {
	testenv.Set(t)
	if got := Load(Sources{Memory: 1 << 30}).NodeConfig().MoreLimits; got != "" {
		t.Errorf("with defaults: %q", got)
	}
	testenv.Set(t, "HOLDFAST_MAX_HOLDERS=5", "HOLDFAST_MAX_OWNER_BYTES=1KiB")
	if got := Load(Sources{}).NodeConfig().MoreLimits; got != " max_holders=5 max_owner_bytes=1024" {
		t.Errorf("with both set: %q", got)
	}
}
