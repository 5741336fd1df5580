package main

import (
	"regexp"
	"testing"
	"testing/fstest"
)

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

func TestCgroupMemoryHigh(t *testing.T) {
	for name, c := range map[string]struct {
		groups, root, slice, service string
		want                         uint64
	}{
		"none":           {"0::/a.slice/b.service\n", "", "max\n", "max\n", 0},
		"the service's":  {"1:cpu:/\n0::/a.slice/b.service\n", "", "max\n", "300\n", 300},
		"a lower parent": {"0::/a.slice/b.service\n", "", "200\n", "300\n", 200},
		"a higher one":   {"0::/a.slice/b.service\n", "", "400\n", "300\n", 300},
		"a container's":  {"0::/\n", "500\n", "200\n", "300\n", 500},
		"cgroups v1":     {"4:memory:/a.slice/b.service\n", "", "200\n", "300\n", 0},
	} {
		root := fstest.MapFS{
			"proc/self/cgroup":                            {Data: []byte(c.groups)},
			"sys/fs/cgroup/memory.high":                   {Data: []byte(c.root)},
			"sys/fs/cgroup/a.slice/memory.high":           {Data: []byte(c.slice)},
			"sys/fs/cgroup/a.slice/b.service/memory.high": {Data: []byte(c.service)},
		}
		if got := cgroupMemoryHigh(root); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestDefaultLimitsFollowGOMEMLIMIT(t *testing.T) {
	t.Parallel()
	memoryWith := func(limit string) string {
		d := startProcess(t, "GOMEMLIMIT="+limit)
		d.process.Stop()
		return regexp.MustCompile(`"memory":\d+`).FindString(d.log.Text())
	}
	if got, want := memoryWith("85MiB"), `"memory":104857600`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, limit := range []string{"off", "1000TiB"} {
		if got, want := memoryWith(limit), memoryWith(""); got != want {
			t.Errorf("with %s: got %s, want %s as without it", limit, got, want)
		}
	}
}
