//go:build unix

package main

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/fakeserver"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

const unconfirmed = "; no server has confirmed the cancellation, so the key may stay held for one lease"

// The server ignores the acquire and the lookups of its ticket.
func TestExpiredWaitIsWithdrawnUntilASignal(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"acquire job --lease=30s -q --wait 50ms", "run job -q --wait 50ms -- true"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			s := fakeserver.New("n1")
			s.Hook = func(_ *fakeserver.Conn, r *wire.Request) bool { return r.Op == wire.OpAcquire }
			cmd := exec.Command(holdfast.Path(), strings.Fields(command)...)
			cmd.Env = []string{noExitDelay, "HOLDFAST_ADDRS=" + s.Start(t), "PATH=" + os.Getenv("PATH")}
			p := startProcess(t, cmd)
			harness.Poll(t, "a lookup", func() bool { return len(s.Requests(wire.OpAcquire)) >= 2 })
			p.signal(syscall.SIGTERM)
			if o := p.wantExit(exitNotAcquired); !strings.Contains(o.stderr, unconfirmed) {
				t.Errorf("%+v", o)
			}
			if len(s.Requests(wire.OpAcquire)) >= 5 {
				t.Error("the signal did not end the withdrawal")
			}
		})
	}
}
