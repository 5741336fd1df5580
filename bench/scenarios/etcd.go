//go:build linux

package main

import (
	"bytes"
	"context"
	"os/exec"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// etcd is the lockService for etcd. It runs the command in bench/etcd.
type etcd struct{}

func (etcd) command(m *member, peers string) *exec.Cmd {
	client, peer := "http://"+m.clientAddr, "http://"+m.peerAddr
	cmd := exec.Command(*etcdPath, "--name", m.name, "--data-dir", m.dir, "--initial-cluster", peers,
		"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", "http://"+m.advertisedAddr)
	cmd.Env = []string{}
	return cmd
}

func (etcd) isReady(m *member) bool {
	_, ok := httpGet(m.clientAddr, "/health")
	return ok
}

func (etcd) isLeader(m *member) bool {
	metrics, _ := httpGet(m.clientAddr, "/metrics")
	return bytes.Contains(metrics, []byte("\netcd_server_is_leader 1"))
}

// connect creates one session per client, so that a lock does not need its own lease.
func (etcd) connect(ctx context.Context, addrs []string) (locker, error) {
	c, err := clientv3.New(clientv3.Config{Context: ctx, Endpoints: addrs, DialTimeout: clusterTimeout, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(c)
	if err != nil {
		c.Close()
	}
	return etcdLocker{c, session}, err
}

type etcdLocker struct {
	*clientv3.Client
	session *concurrency.Session
}

func (c etcdLocker) lockAndUnlock(ctx context.Context, key string) error {
	mutex := concurrency.NewMutex(c.session, key)
	if err := mutex.Lock(ctx); err != nil {
		return err
	}
	return mutex.Unlock(ctx)
}
