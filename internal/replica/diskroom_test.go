package replica

import (
	"math"
	"testing"
)

func TestDiskLimitOf(t *testing.T) {
	live := func(r Rank, bytes int64) memberRoom { return memberRoom{DiskRoom{bytes, false}, r, true} }
	crowded := func(r Rank, bytes int64) memberRoom { return memberRoom{DiskRoom{bytes, true}, r, true} }
	down := func(r Rank, bytes int64) memberRoom { return memberRoom{DiskRoom{bytes, false}, r, false} }
	const state = 1000 // and node 0 is active
	for name, c := range map[string]struct {
		nodes int
		rooms []memberRoom
		want  DiskLimit
	}{
		"nobody reports a room":             {3, nil, DiskLimit{math.MaxInt64, Nobody}},
		"a standby has a small disk":        {3, []memberRoom{live(2, 1500), live(0, 9000)}, DiskLimit{1500, 2}},
		"the state has reached its limit":   {3, []memberRoom{live(2, 950), live(0, 9000)}, DiskLimit{950, 2}},
		"its disk was filled suddenly":      {3, []memberRoom{live(2, 500), live(0, 9000)}, DiskLimit{9000, 0}},
		"its disk was filled gradually":     {3, []memberRoom{crowded(2, 1000), live(0, 9000)}, DiskLimit{9000, 0}},
		"that is the only standby":          {2, []memberRoom{crowded(1, 1), live(0, 9000)}, DiskLimit{9000, 0}},
		"two of three disks were filled":    {3, []memberRoom{crowded(2, 1), crowded(1, 2), live(0, 9000)}, DiskLimit{2, 1}},
		"two of five disks were filled":     {5, []memberRoom{crowded(2, 1), crowded(1, 2), live(0, 9000)}, DiskLimit{9000, 0}},
		"the active node's disk was filled": {3, []memberRoom{crowded(0, 1), live(1, 9000)}, DiskLimit{1, 0}},
		"a node with a small disk is down":  {3, []memberRoom{down(2, 1500), live(0, 9000)}, DiskLimit{1500, 2}},
		"a node with a full disk is down":   {3, []memberRoom{down(2, 1), crowded(1, 2), live(0, 9000)}, DiskLimit{9000, 0}},
	} {
		if got := diskLimitOf(c.rooms, c.nodes, 0, state); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
