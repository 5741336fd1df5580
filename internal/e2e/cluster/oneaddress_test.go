//go:build linux

package cluster

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/wire"
)

// Clients with one address, a node's or a balancer's, keep their locks when the active node fails.
func TestOneAddressSurvivesAFailure(t *testing.T) {
	for _, way := range []string{"direct", "haproxy"} {
		for failure, fail := range map[string]func(*node){"kill": (*node).kill, "pause": (*node).pause} {
			t.Run(way+"/"+failure, func(t *testing.T) {
				t.Parallel()
				s := newSet(t, 3)
				addr := s.nodes[0].native()
				if way == "haproxy" {
					for _, n := range s.nodes {
						n.setting("HOLDFAST_ADVERTISE_NATIVE", n.host+":17619") // nothing listens there
					}
				}
				s.start()
				if way == "haproxy" {
					addr = startHAProxy(t, s, "/active")
				}
				extend := holdInEveryLanguage(t, addr)
				s.level(s.nodes[0])
				fail(s.nodes[0])
				extend()
			})
		}
	}
}

// holdInEveryLanguage returns a function that extends the three locks.
func holdInEveryLanguage(t *testing.T, addr string) (extend func()) {
	c, err := client.New([]string{addr})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	t.Cleanup(cancel)
	if err := c.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	lock, err := c.Acquire(ctx, "go")
	if err != nil {
		t.Fatal(err)
	}
	python := startHolder(t, exec.CommandContext(ctx, "python3", "-c", pythonHolder, addr))
	javascript := startHolder(t, exec.CommandContext(ctx, "node", "--input-type=module", "-e", javascriptHolder, addr))
	return func() {
		if err := lock.Extend(ctx, 0); err != nil {
			t.Fatal(err)
		}
		python()
		javascript()
	}
}

func TestNodeListFollowsTheCluster(t *testing.T) {
	s := newSet(t, 3)
	first, second, third := s.nodes[0], s.nodes[1], s.nodes[2]
	first.start()
	second.start()
	s.settled(first)

	lists := make(chan string, 8)
	nc, err := s.dial(t.Context(), "tcp", first.native())
	if err != nil {
		t.Fatal(err)
	}
	c := newConn(nc, func(r wire.Reply) {
		if r.Op == wire.OpNodes {
			lists <- string(r.Nodes)
		}
	})
	defer c.close()
	first.done(c, wire.Request{Op: wire.OpHello, Version: wire.Version, Options: wire.OptionNodes}, wire.StatusWelcome)
	expect := func(addrs ...string) {
		t.Helper()
		for i := range addrs {
			addrs[i] = fmt.Sprintf("n%d=%s%s", i+1, addrs[i], s.nodes[i].instance())
		}
		first.done(c, wire.Request{Op: wire.OpPing}, wire.StatusPong)
		select {
		case got := <-lists:
			if want := strings.Join(addrs, " "); got != want {
				t.Fatalf("listed %q, want %q", got, want)
			}
		case <-time.After(patience):
			t.Fatalf("no list; want %q", addrs)
		}
	}
	expect(first.native(), second.native())

	third.start()
	s.settled(first)
	expect(first.native(), second.native(), third.native())

	second.kill()
	second.setting("HOLDFAST_ADVERTISE_NATIVE", "moved.example:7620")
	second.start()
	s.settled(first)
	expect(first.native(), "moved.example:7620", third.native())
}

// instance returns the end of the welcome's http field, from its "#" on.
func (n *node) instance() string {
	http := string(n.must().welcome.HTTP)
	return http[strings.LastIndex(http, "#"):]
}
