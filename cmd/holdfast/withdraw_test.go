package main

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

// The server holds back an acquire, and ignores the lookups of its ticket.
func TestInterruptedWaitReportsWhatIsKnown(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{{"acquire", "job", "--lease=30s"}, {"run", "job", "--", "true"}} {
		for then, want := range map[string]string{"late grant": ": withdrawn\n", "doubled signal": ": withdrawn\n", "second signal": "may stay held", "silence": "may stay held"} {
			t.Run(command[0]+", "+then, func(t *testing.T) {
				t.Parallel()
				s := fakeserver.New("n1")
				acquires, cancels := make(chan struct{}, 100), make(chan struct{}, 100)
				s.Hook = func(_ *fakeserver.Conn, r *wire.Request) bool {
					if r.Op == wire.OpAcquire {
						acquires <- struct{}{}
					}
					if r.Op == wire.OpCancel {
						cancels <- struct{}{}
					}
					return r.Op == wire.OpAcquire
				}
				cmd := exec.Command(holdfast.Path(), command...)
				cmd.Env = []string{noExitDelay, "HOLDFAST_ADDRS=" + s.Start(t), "PATH=" + os.Getenv("PATH")}
				p := startProcess(t, cmd)
				awaitAcquire := func() {
					select {
					case <-acquires:
					case <-time.After(20 * time.Second):
						t.Fatal("no further acquire or lookup")
					}
				}
				awaitAcquire()
				p.signal(syscall.SIGINT)
				if then == "doubled signal" { // as from timeout(1)
					<-cancels
					p.signal(syscall.SIGINT)
				}
				awaitAcquire()
				switch then {
				case "late grant", "doubled signal":
					awaitAcquire() // later than Client.Close would wait
					s.SetHook(nil)
					for _, r := range s.Requests(wire.OpAcquire) {
						s.Conns()[r.Conn].Answer(&r.Request)
					}
				case "second signal":
					p.signal(syscall.SIGINT)
				}
				if o := p.wantExit(130); !strings.Contains(o.stderr, want) || s.Table.Holder("job") != 0 {
					t.Errorf("%+v, and the holder is %d", o, s.Table.Holder("job"))
				}
				if then == "second signal" && len(acquires) >= 3 {
					t.Error("the second signal did not end the wait")
				}
			})
		}
	}
}
