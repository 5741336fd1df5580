package main

import (
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

func TestDefaultLimitsFollowMemoryHigh(t *testing.T) {
	harness.NeedRoot(t, "a mount namespace")
	harness.Need(t, "unshare")
	t.Parallel()
	const script = `mount -t tmpfs none /sys/fs/cgroup && echo 104857600 >/sys/fs/cgroup/memory.high &&
		echo 0::/ >/sys/fs/cgroup/own && mount --bind /sys/fs/cgroup/own /proc/$$/cgroup && exec "$0"`
	d := launchCommand(t, exec.Command("unshare", "--mount", "sh", "-c", script, harness.Holdfastd.Path()))
	d.awaitLog(t, "default limits lowered to fit the memory limit")
	if !strings.Contains(d.log.Text(), `"memory":104857600`) {
		t.Errorf("the memory limit is not that of memory.high:\n%s", d.log.Text())
	}
}
