//go:build linux

package cluster

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// A script that uses nc sends its requests and immediately half-closes the connection, or ends with
// garbage. It still receives all responses, including those that wait for a standby's
// acknowledgement.
func TestScriptsWithAck(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 2, "HOLDFAST_REPLICATION=ack")
	for i := range 100 {
		key := fmt.Sprint("k", i)
		script := wire.AppendRequest(nil, &wire.Request{Op: wire.OpHello, Version: wire.Version})
		for _, r := range []wire.Request{harness.Try(key, longLease), harness.Try(key, longLease), harness.Release(key, 1)} {
			script = wire.AppendRequest(script, &r)
		}
		want := "HA AA AT RN "
		if i%2 > 0 {
			script, want = append(script, "GET / HTTP/1.1\r\n\r\n"...), want+"XX "
		}
		if got := s.nodes[0].sendScript(script); got != want {
			t.Fatalf("script %d got the response %q, want %q", i, got, want)
		}
	}
}

// sendScript sends script, half-closes the connection, and returns the op and status of each
// response.
func (n *node) sendScript(script []byte) (answers string) {
	n.t.Helper()
	nc, err := net.Dial("tcp", n.nativeAddr())
	if err != nil {
		n.t.Fatal(err)
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(harness.Timeout))
	if _, err := nc.Write(script); err != nil {
		n.t.Fatal(err)
	}
	if err := nc.(*net.TCPConn).CloseWrite(); err != nil {
		n.t.Fatal(err)
	}
	got, err := io.ReadAll(nc)
	if err != nil {
		n.t.Fatal(err)
	}
	for len(got) > 0 {
		var r wire.Reply
		size, err := r.Decode(got)
		if err != nil || size == 0 {
			n.t.Fatalf("%q behind %s: %v", got, answers, err)
		}
		answers += fmt.Sprintf("%c%c ", r.Op, r.Status)
		got = got[size:]
	}
	return answers
}
