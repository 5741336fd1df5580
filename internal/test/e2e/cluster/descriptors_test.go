//go:build linux

package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"

	"golang.org/x/sys/unix"
)

// setDescriptorLimit sets the soft limit on open files of the node's process, and returns the
// previous limit.
func (n *node) setDescriptorLimit(limit uint64) (was uint64) {
	n.t.Helper()
	var old unix.Rlimit
	pid := n.proc.Cmd.Process.Pid
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &old); err != nil {
		n.t.Fatal(err)
	}
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: limit, Max: old.Max}, nil); err != nil {
		n.t.Fatal(err)
	}
	return old.Cur
}

// lowestFreeDescriptor returns the file descriptor that the node's process would get next.
func (n *node) lowestFreeDescriptor() (fd uint64) {
	for ; ; fd++ {
		if _, err := os.Lstat(fmt.Sprintf("/proc/%d/fd/%d", n.proc.Cmd.Process.Pid, fd)); err != nil {
			return fd
		}
	}
}

// An active node that runs out of file descriptors keeps its peer links and switches over to a node
// that clients can reach. It keeps running as a standby.
func TestNoDescriptorsLeft(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3, "HOLDFAST_TAKEBACK_DELAY=100ms")
	n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
	s.awaitReplicated(n1)
	// After a grant the journal is open. Otherwise n1 would switch over because it cannot create one.
	n1.expectStatus(n1.mustDial(), harness.Try("job", longLease), wire.StatusGranted)
	marks := logMarks(s.nodes)
	was := n1.setDescriptorLimit(n1.lowestFreeDescriptor())
	waiting, err := net.DialTimeout("tcp", n1.nativeAddr(), harness.Timeout) // the kernel completes the handshake, but accept fails
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()
	logged := n1.proc.Log.AwaitLine(t, "that it can't accept", marks[0], func(l harness.Line) bool { return l.Field("event") == "accept" && l.Field("outcome") != "" })
	if !strings.Contains(logged.Text, "ulimit -n") || !strings.Contains(logged.Text, "too many open files") || !strings.Contains(logged.Text, "goes to another node") {
		t.Errorf("said %s", logged.Text)
	}
	n2.awaitRole("active")
	for i, n := range s.nodes {
		for _, l := range n.proc.Log.LinesSince(marks[i], func(l harness.Line) bool { return l.Field("event") == "peer down" }) {
			t.Errorf("%s lost a link: %s", n.name, l.Text)
		}
	}
	n1.setDescriptorLimit(was)
	n1.awaitRole("standby")
	n1.proc.Log.AwaitLine(t, "that it accepts again", marks[0], func(l harness.Line) bool { return strings.Contains(l.Field("msg"), "accepted again") })
	n3.awaitState("to follow n2", func(st nodeState) bool { return st.Active != nil && st.Active.Name == "n2" })
	s.awaitReplicated(n2)
}

// A node with a low descriptor limit rejects clients with a message before it runs out, and a peer
// can still connect.
func TestFewDescriptors(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 2)
	n1, n2 := s.nodes[0], s.nodes[1]
	n1.startCommand = func(cmd *exec.Cmd) error {
		cmd.Path, cmd.Args = "/usr/bin/prlimit", []string{"prlimit", "--nofile=160:160", harness.Holdfastd.Path()} // leaves room for 32 clients
		return cmd.Start()
	}
	s.start()
	refused := 0
	for i := range 300 {
		addr := n1.nativeAddr()
		if i%2 == 1 {
			addr = n1.host + ":" + httpPort
		}
		c, err := net.DialTimeout("tcp", addr, harness.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if i >= 100 && i%2 == 0 { // the connection limit is reached by now
			c.SetReadDeadline(time.Now().Add(harness.Timeout))
			text, err := io.ReadAll(bufio.NewReader(c))
			switch { // in such a burst, some connections are closed without the message
			case strings.Contains(string(text), "HOLDFAST_MAX_CONNECTIONS"):
				refused++
			case len(text) > 0 || err != nil && !errors.Is(err, syscall.ECONNRESET):
				t.Fatalf("connection %d got %q (%v)", i, text, err)
			}
		}
	}
	if refused == 0 {
		t.Error("no refused connection got an explanation")
	}
	mark := n1.proc.Log.Mark()
	if code := n2.stop(); code != 0 {
		t.Errorf("n2 exited with %d", code)
	}
	n2.start()
	n2.awaitRole("standby")
	n2.awaitState("to follow n1", func(st nodeState) bool { return st.Role == "standby" && st.Active != nil && st.Active.Name == "n1" })
	for _, l := range n1.proc.Log.LinesSince(0, func(l harness.Line) bool { return strings.Contains(l.Text, "too many open files") }) {
		t.Errorf("n1 ran out of file descriptors: %s", l.Text)
	}
	for _, l := range n1.proc.Log.LinesSince(mark, isRoleChange) {
		t.Errorf("n1 changed its role: %s", l.Text)
	}
}
