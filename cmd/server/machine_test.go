package main

import "testing"

func TestUsableMemory(t *testing.T) {
	for _, c := range []struct {
		cgroup, machine uint64
		want            int64
	}{{0, 0, 0}, {100, 0, 100}, {0, 400, 300}, {100, 400, 100}, {399, 400, 399}, {800, 400, 300}} {
		if got := usableMemory(c.cgroup, c.machine); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
	if got := machineMemory(); got < 64<<20 {
		t.Errorf("this machine has %d bytes", got)
	}
}
