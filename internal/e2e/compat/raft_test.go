//go:build linux

package compat

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// Each client of the release has a holder and a waiter while the Raft leader goes away.
func TestReleasedClientsInRaftMode(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		t.Run(sig.String(), func(t *testing.T) {
			nodes := startCluster(t, current, "HOLDFAST_CLUSTER_MODE=raft")
			addrs := nodes[2].native + "," + nodes[1].native + "," + nodes[0].native
			holders, waiters, want := map[string]*program{}, map[string]*program{}, table{}
			for key, args := range map[string][]string{
				"go":     {released.cli, "run", "--addr", addrs, "go", "--", "sh", "-c", "echo $HOLDFAST_FENCING_TOKEN; cat"},
				"python": {"env", "PYTHONPATH=" + released.source + "/clients/python", "python3", "testdata/hold.py", addrs},
				"js":     {"node", "testdata/hold.mjs", released.source + "/clients/js/src/index.js", addrs},
			} {
				holders[key] = startProgram(t, args)
				holders[key].awaitGrant()
				waiters[key] = startProgram(t, args)
				for end := time.Now().Add(timeout); len(want[key].Waiters) == 0; time.Sleep(10 * time.Millisecond) {
					if want[key] = nodes[0].state(key); time.Now().After(end) {
						t.Fatalf("%s has no waiter", key)
					}
				}
			}
			nodes[0].stop(sig)
			awaitActive(t, nodes[1:]).expect(want)
			for key, holder := range holders {
				holder.finish()
				if token, before := waiters[key].awaitGrant(), want[key].Holders[0].Token; token <= before {
					t.Errorf("%s: token %d follows %d", key, token, before)
				}
				waiters[key].finish()
			}
		})
	}
}

// program takes a lock, prints its token, and holds it until its input ends.
type program struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.Closer
	out io.Reader
}

func startProgram(t *testing.T, args []string) *program {
	ctx, cancel := context.WithTimeout(t.Context(), 2*timeout)
	p := &program{t: t, cmd: exec.CommandContext(ctx, args[0], args[1:]...)}
	t.Cleanup(func() {
		cancel()
		p.cmd.Wait()
	})
	p.cmd.Stderr = os.Stderr
	p.in, _ = p.cmd.StdinPipe()
	p.out, _ = p.cmd.StdoutPipe()
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *program) awaitGrant() (token uint64) {
	if _, err := fmt.Fscanln(p.out, &token); err != nil {
		p.t.Fatalf("%s printed no token: %v", p.cmd, err)
	}
	return token
}

func (p *program) finish() {
	p.in.Close()
	if err := p.cmd.Wait(); err != nil {
		p.t.Errorf("%s: %v", p.cmd, err)
	}
}
