//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"os/exec"

	"holdfast/client"
)

// holdfast is the lockService for Holdfast. It runs with its defaults, except that failback is off,
// because etcd has none.
type holdfast struct {
	path string // of the server; empty for -holdfastd
}

var clusterSecret = rand.Text()

func (h holdfast) command(m *member, peers string) *exec.Cmd {
	cmd := exec.Command(cmp.Or(h.path, *holdfastPath))
	cmd.Env = []string{
		"HOLDFAST_CLUSTER_MODE=raft", "HOLDFAST_PREEMPT=false", "HOLDFAST_PEERS=" + peers, "HOLDFAST_CLUSTER_SECRET=" + clusterSecret,
		"HOLDFAST_NODE=" + m.name, "HOLDFAST_DATA_DIR=" + m.dir, "HOLDFAST_NATIVE_ADDR=" + m.clientAddr, "HOLDFAST_HTTP_ADDR=" + m.peerAddr,
	}
	return cmd
}

func (holdfast) isReady(m *member) bool {
	_, ok := httpGet(m.peerAddr, "/readyz")
	return ok
}

func (holdfast) isLeader(m *member) bool {
	_, ok := httpGet(m.peerAddr, "/active")
	return ok
}

func (holdfast) connect(_ context.Context, addrs []string) (locker, error) {
	c, err := client.New(addrs)
	return holdfastLocker{c}, err
}

type holdfastLocker struct{ *client.Client }

func (c holdfastLocker) lockAndUnlock(ctx context.Context, key string) error {
	lock, err := c.Acquire(ctx, key)
	if err != nil {
		return err
	}
	return lock.Release(ctx)
}
