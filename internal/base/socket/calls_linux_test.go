package socket_test

import (
	"net"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/base/socket"
)

// A program that was idle until some input came, such as a grant, and then only computes, still runs
// its timers, such as that of an extension.
func TestWorkAfterAReadIsPreempted(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	wrapped, plain := connPair(t)
	// A write or a timer in this process would wake the monitor thread.
	startPeer(t, plain, "for pause in 0.1 0.003 0.1 0.003; do read line; sleep $pause; echo; done")
	for round := range 4 { // the input comes after and within the period that the write begins
		wrapped.Write([]byte("\n"))
		if _, err := wrapped.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		var fired atomic.Bool
		time.AfterFunc(time.Millisecond, func() { fired.Store(true) })
		for began := time.Now(); !fired.Load(); {
			if time.Since(began) > 10*time.Second {
				t.Fatalf("round %d: the timer does not fire", round)
			}
		}
	}
}

// A custom dialer may return a socket in blocking mode, for example after File().Fd(). A read that
// waits on it must not stop the rest of the program.
func TestReadOfBlockingSocketLetsTimersRun(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	wrapped, plain := connPair(t)
	socket.RawConn(wrapped.(*socket.Conn).NetConn()).Control(func(fd uintptr) { syscall.SetNonblock(int(fd), false) })
	peer := startPeer(t, plain, "exec sleep 10")
	time.AfterFunc(50*time.Millisecond, func() { peer.Process.Kill() })
	wrapped.Write([]byte("\n")) // begins a period, so that the read is a raw call
	wrapped.Read(make([]byte, 1))
	if peer.Wait() == nil {
		t.Error("the timer did not fire during the read")
	}
}

// startPeer hands nc over to a shell script, as its standard input and output.
func startPeer(t *testing.T, nc net.Conn, script string) *exec.Cmd {
	defer nc.Close()
	file, err := nc.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	peer := exec.Command("sh", "-c", script)
	peer.Stdin, peer.Stdout = file, file
	syscall.SetNonblock(int(file.Fd()), false)
	if err := peer.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		peer.Process.Kill()
		peer.Wait()
	})
	return peer
}
