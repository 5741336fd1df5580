package node

import "testing"

func TestDiskHealthOf(t *testing.T) {
	q := &Quorum{SlowDisk: true, Members: []RaftMember{
		{Name: "fast", Alive: true, Disk: DiskOK}, {Name: "slow", Alive: true, Disk: DiskSlow}, {Name: "old", Alive: true},
		{Name: "replaced"}, {Name: "replaced", Alive: true, Disk: DiskOK},
	}}
	for _, tt := range []struct {
		member Member
		quorum *Quorum
		want   DiskHealth
	}{
		{Member{Name: "fast", Alive: true}, q, DiskOK},
		{Member{Name: "old", Alive: true}, q, ""},
		{Member{Name: "slow", Alive: true}, q, DiskSlow},
		{Member{Name: "replaced", Alive: true}, q, DiskOK},
		{Member{Name: "joining", Alive: true}, q, ""},
		{Member{Name: "joining", Alive: true, Self: true}, q, DiskSlow},
		{Member{Name: "joining", Alive: true, Self: true}, new(Quorum), DiskOK},
		{Member{Name: "priority", Alive: true, Self: true}, nil, ""},
		{Member{Name: "priority", Alive: true, Disk: DiskSlow}, nil, DiskSlow},
	} {
		if got := diskHealthOf(&tt.member, tt.quorum); got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.member, got, tt.want)
		}
	}
}
