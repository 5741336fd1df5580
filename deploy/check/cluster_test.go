package check

import (
	"os"
	"testing"
)

// The script behind make cluster serves a lock in both modes. It gets a network of its own, because its ports are fixed.
func TestLocalCluster(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the namespaces need root")
	}
	dir := t.TempDir()
	copyPrograms(t, dir)
	shell(t, root, "cp --parents tools/cluster.sh "+dir)
	for _, mode := range []string{"priority", "raft"} {
		shell(t, dir, `MODE=`+mode+` unshare --net --pid --fork --kill-child bash -ec '
			ip link set lo up
			tools/cluster.sh &
			for _ in {1..300}; do bin/holdfastd healthcheck && break || sleep 0.1; done
			bin/holdfast --addr 127.0.0.1:7620,127.0.0.1:7630,127.0.0.1:7640 run job -- true
			bin/holdfastd --config bin/cluster/n1.env --check-config | grep "CLUSTER_MODE *$MODE"'`)
	}
}

// copyPrograms copies the image's programs to dir/bin.
func copyPrograms(t *testing.T, dir string) {
	id := docker(t, "create", image)
	defer docker(t, "rm", id)
	docker(t, "cp", id+":/bin", dir)
}
