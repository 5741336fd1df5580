package node

import "testing"

func TestLimitsDiffer(t *testing.T) {
	const ours = "max_lease=100s max_keys=1000 max_key_bytes=5000 max_waiters=200 max_waiters_per_key=100"
	for theirs, want := range map[string]bool{
		ours: false,
		"max_lease=100s max_keys=910 max_key_bytes=5400 max_waiters=190 max_waiters_per_key=100":  false,
		"max_lease=100s max_keys=880 max_key_bytes=5000 max_waiters=200 max_waiters_per_key=100":  true,
		"max_lease=100s max_keys=1000 max_key_bytes=5000 max_waiters=230 max_waiters_per_key=100": true,
		"max_lease=100s max_keys=1000 max_key_bytes=5000 max_waiters=200 max_waiters_per_key=101": true,
		"max_lease=101s max_keys=1000 max_key_bytes=5000 max_waiters=200 max_waiters_per_key=100": true,
		"max_lease=100s max_keys=many max_key_bytes=5000 max_waiters=200 max_waiters_per_key=100": true,
		ours + " owner_only=true": true,
	} {
		if got := limitsDiffer(ours, theirs); got != want {
			t.Errorf("%s: %t", theirs, got)
		}
	}
}
