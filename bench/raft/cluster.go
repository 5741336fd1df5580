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

// timeout limits every wait for a cluster.
const timeout = 2 * time.Minute

// system is a lock service under test.
type system interface {
	command(m *member, peers string) *exec.Cmd
	ready(*member) bool
	leads(*member) bool
	connect(ctx context.Context, addrs []string) (locker, error)
}

// locker is one client, safe for concurrent use.
type locker interface {
	// cycle acquires a key and releases it.
	cycle(ctx context.Context, key string) error
	Close() error
}

// cluster is three processes on the loopback interface.
type cluster struct {
	system
	members []*member
}

type member struct {
	name, dir            string
	clientAddr, peerAddr string
	cmd                  *exec.Cmd // nil = not running
}

var membersMade int

// withCluster starts a cluster for the duration of use. After an error its logs are kept.
func withCluster(ctx context.Context, s system, use func(c *cluster, leader *member) error) error {
	dir, err := os.MkdirTemp(*dataRoot, "bench-raft-")
	if err != nil {
		return err
	}
	c := &cluster{system: s}
	for _, name := range []string{"n1", "n2", "n3"} {
		membersMade++
		host := fmt.Sprintf("127.%d.%d.%d", 1+os.Getpid()>>8%254, os.Getpid()&0xFF, membersMade) // no other run uses it
		c.members = append(c.members, &member{name: name, dir: filepath.Join(dir, name), clientAddr: host + ":17620", peerAddr: host + ":17621"})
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
			if err := c.launch(m); err != nil {
				return nil, err
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for sleep(ctx, 20*time.Millisecond) == nil {
		if i := slices.IndexFunc(c.members, c.leads); i >= 0 && !slices.ContainsFunc(c.members, func(m *member) bool { return !c.ready(m) }) {
			return c.members[i], nil
		}
	}
	return nil, fmt.Errorf("wait for the cluster: %w", ctx.Err())
}

func (c *cluster) launch(m *member) error {
	log, err := os.OpenFile(m.dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	var peers []string
	for _, peer := range c.members {
		peers = append(peers, peer.name+"=http://"+peer.peerAddr)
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

// memory returns a field of /proc/PID/status in MB: the largest among the running members.
func (c *cluster) memory(field string) (mb int64, err error) {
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

// disk returns the size of the largest data directory in MB.
func (c *cluster) disk() (mb int64) {
	for _, m := range c.members {
		var size int64
		filepath.Walk(m.dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil { // files come and go
				size += info.Size()
			}
			return nil
		})
		mb = max(mb, size/1e6)
	}
	return mb
}

var probe = http.Client{Timeout: 5 * time.Second}

// get returns the body of a response and whether its status was 200.
func get(addr, path string) (body []byte, ok bool) {
	resp, err := probe.Get("http://" + addr + path)
	if err != nil {
		return nil, false
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	return body, err == nil && resp.StatusCode == http.StatusOK
}
