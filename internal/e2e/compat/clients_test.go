//go:build linux

package compat

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// The programs written for each release run on this tree's clients, with servers of every version,
// and on each release's own clients with this tree's server.
func TestPrograms(t *testing.T) {
	t.Parallel()
	for _, server := range append([]version{current}, releases...) {
		clients := []version{current}
		if server.name == current.name {
			clients = append(clients, releases...)
		}
		parallel(t, server.name+" single node", func(t *testing.T) {
			n := newNode(t)
			n.start(server)
			n.await("/active")
			runPrograms(t, clients, n.native)
		})
		if server.hasRaft() {
			parallel(t, server.name+" raft", func(t *testing.T) {
				runPrograms(t, clients, addresses(startCluster(t, server, raftMode)))
			})
		}
	}
}

func runPrograms(t *testing.T, clients []version, addrs string) {
	for _, v := range clients {
		for _, release := range v.releases {
			main := filepath.Join("testdata", release, "main")
			for language, args := range map[string][]string{
				"go":     {filepath.Join(v.bin, release), addrs},
				"python": v.python(main+".py", addrs),
				"js":     v.javascript(main+".mjs", addrs),
				"cli":    {"sh", main + ".sh", v.cli(), addrs},
			} {
				t.Run(fmt.Sprintf("%s %s client/program of %s", v.name, language, release), func(t *testing.T) {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					cmd := exec.CommandContext(ctx, args[0], args[1:]...)
					cmd.WaitDelay = time.Second // a killed script may leave a child that holds its output open
					if out, err := cmd.CombinedOutput(); err != nil {
						t.Errorf("%v\n%s", err, out)
					}
				})
			}
		}
	}
}

func (v version) python(script, addrs string) []string {
	return []string{"env", "PYTHONPATH=" + v.source + "/clients/python", "python3", "-B", script, addrs}
}

func (v version) javascript(script, addrs string) []string {
	return []string{"node", script, v.source + "/clients/js/src/index.js", addrs}
}

// addresses lists the active node last, so that clients have to look for it.
func addresses(nodes []*node) string {
	return nodes[2].native + "," + nodes[1].native + "," + nodes[0].native
}

// Each client of a release has a holder and a waiter while the Raft leader goes away.
func TestReleasedClientsInRaftMode(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		parallel(t, sig.String(), func(t *testing.T) { testFailover(t, releases, startCluster(t, current, raftMode), sig) })
	}
}

// The same for this tree's clients and a cluster of a release, in each of its modes.
func TestFailoverOfReleasedServers(t *testing.T) {
	eachRelease(t, func(t *testing.T, released version) {
		modes := map[string]string{"ack": ackMode}
		if released.hasRaft() {
			modes["raft"] = raftMode
		}
		for mode, setting := range modes {
			parallel(t, mode, func(t *testing.T) {
				testFailover(t, []version{current}, startCluster(t, released, setting), syscall.SIGKILL)
			})
		}
	})
}

func testFailover(t *testing.T, clients []version, nodes []*node, sig syscall.Signal) {
	addrs := addresses(nodes)
	holders, waiters, want := map[string]*program{}, map[string]*program{}, table{}
	for _, v := range clients {
		for language, args := range map[string][]string{
			"go":     {v.cli(), "run", "--addr", addrs, v.name + "/go", "--", "sh", "-c", "echo $HOLDFAST_FENCING_TOKEN; cat"},
			"python": append(v.python("testdata/hold.py", addrs), v.name+"/python"),
			"js":     append(v.javascript("testdata/hold.mjs", addrs), v.name+"/js"),
		} {
			key := v.name + "/" + language
			holders[key] = startProgram(t, args)
			holders[key].awaitGrant()
			waiters[key] = startProgram(t, args)
			for end := time.Now().Add(timeout); len(want[key].Waiters) == 0; time.Sleep(10 * time.Millisecond) {
				if want[key] = nodes[0].state(key); time.Now().After(end) {
					t.Fatalf("%s has no waiter", key)
				}
			}
		}
	}
	nodes[0].post(http.StatusOK, "/v1/acquire?key=barrier") // answered only once the waiters before it are replicated
	nodes[0].stop(sig)
	awaitActive(t, nodes[1:]).expect(want)
	for key, holder := range holders {
		holder.finish()
		if token, before := waiters[key].awaitGrant(), want[key].Holders[0].Token; token <= before {
			t.Errorf("%s: token %d follows %d", key, token, before)
		}
		waiters[key].finish()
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
