package main

import (
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// The daemon notifies systemd (Type=notify) when it is ready and when it is stopping.
func TestSystemdIsNotified(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	expect := func(want string) {
		t.Helper()
		message := make([]byte, 256)
		if err := conn.SetReadDeadline(time.Now().Add(harness.Timeout)); err != nil {
			t.Fatal(err)
		}
		n, err := conn.Read(message)
		if got := string(message[:n]); err != nil || got != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
	d := startProcess(t, "NOTIFY_SOCKET="+socket)
	expect("READY=1")
	d.process.Signal(syscall.SIGTERM)
	expect("STOPPING=1")
}
