//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// clusterTimeout limits every wait for a cluster.
const clusterTimeout = 2 * time.Minute

// lockService is a system under test: Holdfast or etcd.
type lockService interface {
	command(m *member, peers string) *exec.Cmd
	isReady(*member) bool
	isLeader(*member) bool
	connect(ctx context.Context, addrs []string) (locker, error)
}

// locker is a client of a lockService. It is safe for concurrent use.
type locker interface {
	// lockAndUnlock acquires a key and releases it.
	lockAndUnlock(ctx context.Context, key string) error
	Close() error
}

// cluster is three processes on the loopback interface.
type cluster struct {
	lockService
	members []*member
}

type member struct {
	name, dir            string
	clientAddr, peerAddr string
	advertisedAddr       string    // where peers connect: peerAddr, or a relay that delays it
	cmd                  *exec.Cmd // nil if not running
}

var memberCount int

// withCluster starts a cluster, calls use and stops the cluster. After an error it keeps the logs.
// roundTrip is the delay to add between its members, or 0.
func withCluster(ctx context.Context, s lockService, roundTrip time.Duration, use func(c *cluster, leader *member) error) error {
	dir, err := os.MkdirTemp(*dataRoot, "bench-raft-")
	if err != nil {
		return err
	}
	c := &cluster{lockService: s}
	for _, name := range []string{"n1", "n2", "n3"} {
		memberCount++
		host := fmt.Sprintf("127.%d.%d.%d", 1+os.Getpid()>>8%254, os.Getpid()&0xFF, 1+memberCount%254) // unique among concurrent runs
		m := &member{name: name, dir: filepath.Join(dir, name), clientAddr: host + ":17620", peerAddr: host + ":17621"}
		m.advertisedAddr = m.peerAddr
		if roundTrip > 0 {
			m.advertisedAddr = host + ":17622"
			stop, err := startDelayRelay(m.advertisedAddr, m.peerAddr, roundTrip/2)
			if err != nil {
				return err
			}
			defer stop()
		}
		c.members = append(c.members, m)
	}
	leader, err := c.start(ctx)
	if err == nil {
		err = use(c, leader)
	}
	for _, m := range c.members {
		m.kill()
		os.RemoveAll(m.dir)
	}
	if err != nil {
		return fmt.Errorf("%w (logs are in %s)", err, dir)
	}
	return os.RemoveAll(dir)
}

// start starts the members that are not running, and returns the leader once all are ready.
func (c *cluster) start(ctx context.Context) (*member, error) {
	for _, m := range c.members {
		if m.cmd == nil {
			if err := c.startMember(m); err != nil {
				return nil, err
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	for sleep(ctx, 20*time.Millisecond) == nil {
		if i := slices.IndexFunc(c.members, c.isLeader); i >= 0 && !slices.ContainsFunc(c.members, func(m *member) bool { return !c.isReady(m) }) {
			return c.members[i], nil
		}
	}
	return nil, fmt.Errorf("wait for the cluster: %w", ctx.Err())
}

func (c *cluster) startMember(m *member) error {
	log, err := os.OpenFile(m.dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	var peers []string
	for _, peer := range c.members {
		peers = append(peers, peer.name+"=http://"+peer.advertisedAddr)
	}
	cmd := c.command(m, strings.Join(peers, ","))
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err = cmd.Start(); err == nil {
		m.cmd = cmd
	}
	return err
}

func (c *cluster) followers(leader *member) []*member {
	return slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m == leader })
}

func (c *cluster) clientAddrs() (addrs []string) {
	for _, m := range c.members {
		addrs = append(addrs, m.clientAddr)
	}
	return addrs
}

func (m *member) kill() {
	if m.cmd != nil {
		m.cmd.Process.Kill()
		m.cmd.Wait()
		m.cmd = nil
	}
}

// maxMemoryMB returns the largest value of a /proc/PID/status field among the running members.
func (c *cluster) maxMemoryMB(field string) (mb int64, err error) {
	for _, m := range c.members {
		if m.cmd == nil {
			continue
		}
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.cmd.Process.Pid))
		_, value, _ := strings.Cut(string(status), field+":")
		var kib int64
		if _, err := fmt.Sscan(value, &kib); err != nil {
			return 0, fmt.Errorf("%s has exited", m.name)
		}
		mb = max(mb, kib<<10/1e6)
	}
	return mb, nil
}

// maxDiskMB returns the size of the largest data directory.
func (c *cluster) maxDiskMB() (mb int64) {
	for _, m := range c.members {
		var size int64
		filepath.Walk(m.dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil { // files can be deleted during the walk
				size += info.Size()
			}
			return nil
		})
		mb = max(mb, size/1e6)
	}
	return mb
}

var probeClient = http.Client{Timeout: 5 * time.Second}

// httpGet returns the body of a response and whether its status was 200.
func httpGet(addr, path string) (body []byte, ok bool) {
	resp, err := probeClient.Get("http://" + addr + path)
	if err != nil {
		return nil, false
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	return body, err == nil && resp.StatusCode == http.StatusOK
}
