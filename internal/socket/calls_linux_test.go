package socket_test

import (
	"net"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// A program that was idle until some input came, such as a grant, and then only computes, still runs
// its timers, such as that of an extension.
func TestWorkAfterAReadIsPreempted(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	wrapped, plain := connPair(t)
	file, err := plain.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	// A write or a timer in this process would wake the monitor thread.
	peer := exec.Command("sh", "-c", "for pause in 0.1 0.003 0.1 0.003; do read line; sleep $pause; echo; done")
	peer.Stdin, peer.Stdout = file, file
	syscall.SetNonblock(int(file.Fd()), false)
	if err := peer.Start(); err != nil {
		t.Fatal(err)
	}
	defer peer.Wait()
	defer peer.Process.Kill()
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
