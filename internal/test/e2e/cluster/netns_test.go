//go:build linux

package cluster

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"holdfast/internal/test/harness"

	"golang.org/x/sys/unix"
)

// netNamespace is an anonymous network namespace. It exists only while its file is open or a
// process is in it, so it cannot outlive the test.
type netNamespace struct {
	t    *testing.T
	file *os.File
}

func newNetNamespace(t *testing.T) *netNamespace {
	t.Helper()
	ns := &netNamespace{t: t}
	err := runOnDisposableThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			ns.file, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	})
	if err != nil {
		t.Fatalf("make a network namespace: %v", err)
	}
	t.Cleanup(func() { ns.file.Close() })
	return ns
}

// runOnDisposableThread runs fn on an OS thread that exits afterwards, so changes to the thread
// affect no other goroutine.
func runOnDisposableThread(fn func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		done <- fn()
	}()
	return <-done
}

// runInside runs fn in the namespace. Sockets and processes that fn creates stay in it.
func (ns *netNamespace) runInside(fn func() error) error {
	return runOnDisposableThread(func() error {
		if err := ns.enter(); err != nil {
			return fmt.Errorf("enter a network namespace: %w", err)
		}
		return fn()
	})
}

// enter moves the calling thread into the namespace. Unlike File.Fd, it is safe while the test's
// cleanup closes the file, which an HTTP client's background dial can overlap.
func (ns *netNamespace) enter() error {
	raw, err := ns.file.SyscallConn()
	if err != nil {
		return err
	}
	var setErr error
	if err := raw.Control(func(fd uintptr) { setErr = unix.Setns(int(fd), unix.CLONE_NEWNET) }); err != nil {
		return err
	}
	return setErr
}

func (ns *netNamespace) startCommand(cmd *exec.Cmd) error { return ns.runInside(cmd.Start) }

func (ns *netNamespace) dial(ctx context.Context, network, addr string) (nc net.Conn, err error) {
	err = ns.runInside(func() (err error) {
		var d net.Dialer
		nc, err = d.DialContext(ctx, network, addr)
		return err
	})
	return nc, err
}

// runCommand runs a command in the namespace.
func (ns *netNamespace) runCommand(stdin string, args ...string) {
	ns.t.Helper()
	err := ns.runInside(func() error {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Stdin = strings.NewReader(stdin)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	if err != nil {
		ns.t.Fatalf("%s: %v", strings.Join(args, " "), err)
	}
}

// path returns a path by which other processes can refer to the namespace.
func (ns *netNamespace) path() string {
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.file.Fd())
}

// netnsCluster is a cluster whose nodes each have a network namespace, joined by a bridge. The
// test's clients run in the bridge's namespace, so partitions between nodes do not affect them.
type netnsCluster struct {
	*testCluster
	bridgeNamespace *netNamespace // contains the bridge
	nodeNamespaces  []*netNamespace
}

// newNetnsCluster configures a cluster of n nodes without starting them. A partition silences nodes, so
// it has the default failure-detection timeout.
func newNetnsCluster(t *testing.T, n int, env ...string) *netnsCluster {
	t.Helper()
	harness.NeedRoot(t, "network namespaces")
	harness.Need(t, "ip", "nft")
	hub := newNetNamespace(t)
	hub.runCommand("", "ip", "link", "add", "switch", "type", "bridge")
	hub.runCommand("", "ip", "address", "add", "10.77.0.254/24", "dev", "switch")
	hub.runCommand("", "ip", "link", "set", "switch", "up")
	w := &netnsCluster{bridgeNamespace: hub}
	var hosts []string
	for i := range n {
		ns := newNetNamespace(t)
		port, host := fmt.Sprint("port", i), fmt.Sprint("10.77.0.", i+1)
		hub.runCommand("", "ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", ns.path())
		hub.runCommand("", "ip", "link", "set", port, "master", "switch", "up")
		ns.runCommand("", "ip", "link", "set", "lo", "up")
		ns.runCommand("", "ip", "address", "add", host+"/24", "dev", "eth0")
		ns.runCommand("", "ip", "link", "set", "eth0", "up")
		w.nodeNamespaces, hosts = append(w.nodeNamespaces, ns), append(hosts, host)
	}
	w.testCluster = newClusterAt(t, hosts, append([]string{harness.DefaultFailureTimeout, "HOLDFAST_ALLOW_ANONYMOUS=true"}, env...)...)
	w.testCluster.dial = hub.dial
	for i, member := range w.nodes {
		member.startCommand = w.nodeNamespaces[i].startCommand
	}
	return w
}

// dropIncoming makes a node silently drop all packets from the given peers.
func (w *netnsCluster) dropIncoming(node int, peers ...int) {
	w.t.Helper()
	rules := "add table ip cut\nadd chain ip cut in { type filter hook input priority 0; }\n"
	for _, other := range peers {
		rules += "add rule ip cut in ip saddr " + w.nodes[other].host + " drop\n"
	}
	w.nodeNamespaces[node].runCommand(rules, "nft", "-f", "-")
}

// unplug silently detaches a node from the bridge, so that neither peers nor clients reach it.
func (w *netnsCluster) unplug(node int) {
	w.t.Helper()
	w.bridgeNamespace.runCommand("", "ip", "link", "set", fmt.Sprint("port", node), "nomaster")
}

// heal removes all rules that dropIncoming has added.
func (w *netnsCluster) heal() {
	w.t.Helper()
	for _, ns := range w.nodeNamespaces {
		ns.runCommand("add table ip cut\ndelete table ip cut\n", "nft", "-f", "-")
	}
}
