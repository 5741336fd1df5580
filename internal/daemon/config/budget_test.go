package config

import (
	"testing"

	"holdfast/internal/test/testenv"
)

// The per-item sizes are those of the lock table and of an idle connection. A Raft node's log and
// checkpoint are not counted.
func TestNodeAtAllItsDefaultLimitsFitsItsMemory(t *testing.T) {
	const holderOrWaiter, connection = 200, 5000
	for _, mode := range []string{"priority", "raft"} {
		testenv.Set(t, "HOLDFAST_CLUSTER_MODE="+mode)
		for memory := int64(64 << 20); memory <= 64<<30; memory *= 2 {
			s := Load(Sources{Memory: memory})
			full := (int64(s.MaxHolders)+int64(s.MaxWaiters))*holderOrWaiter + int64(s.MaxConnections)*connection +
				int64(s.MaxKeyBytes+s.MaxOwnerBytes+s.MaxBufferBytes+s.HistoryBytes)
			if goMemLimit := memory * 85 / 100; full > goMemLimit {
				t.Errorf("%s mode with %d MiB: a full node needs %d MiB; lowered %q", mode, memory>>20, full>>20, s.Lowered)
			}
		}
	}
}
