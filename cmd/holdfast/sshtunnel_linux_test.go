package main

import (
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"holdfast/internal/test/harness"
)

// portForward passes the connections at an address on to a target, and counts those that send the auth token.
type portForward struct {
	addr      string
	withToken atomic.Int32
}

const tunnelToken = "only-for-this-test"

func startPortForward(t *testing.T, addr, target string) *portForward {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	f := &portForward{addr: ln.Addr().String()}
	var wg sync.WaitGroup
	t.Cleanup(func() { ln.Close(); wg.Wait() })
	wg.Go(func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { f.serve(near, target) })
		}
	})
	return f
}

func (f *portForward) serve(near net.Conn, target string) {
	defer near.Close()
	far, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() { io.Copy(near, far); near.Close() })
	first := make([]byte, 4096)
	n, _ := near.Read(first)
	if strings.Contains(string(first[:n]), tunnelToken) {
		f.withToken.Add(1)
	}
	far.Write(first[:n])
	io.Copy(far, near)
	far.Close()
	wg.Wait()
}

// The nodes advertise mapped loopback ports, as in Docker. Those get the auth token only from a command that
// has reached a node at its own or advertised port.
func TestTokenGoesToLoopbackOnlyWithoutATunnel(t *testing.T) {
	harness.Slow(t) // a lock command looks for the active node for 5 s
	t.Parallel()
	for _, standby := range []string{"redirect", "forward"} {
		t.Run(standby, func(t *testing.T) {
			t.Parallel()
			const auth = "HOLDFAST_AUTH_TOKEN=" + tunnelToken
			c := harness.NewCluster(t, 2, auth, harness.SlowFailureDetection, "HOLDFAST_NATIVE_STANDBY="+standby)
			var advertised []*portForward
			for _, n := range c.Nodes {
				native, web := startPortForward(t, "127.0.0.1:0", n.NativeAddr), startPortForward(t, "127.0.0.1:0", n.HTTPAddr)
				n.Env = append(n.Env, "HOLDFAST_ADVERTISE_NATIVE="+native.addr, "HOLDFAST_ADVERTISE_HTTP=http://"+web.addr)
				advertised = append(advertised, native, web)
			}
			harness.AwaitReady(t, c.Start(t))
			run := func(command, flag, addr string) cliResult {
				return runCLI(t.Context(), []string{auth}, append(strings.Fields(command), flag, addr)...)
			}
			n2 := c.Nodes[1]
			native, web := startPortForward(t, "127.0.0.1:0", n2.NativeAddr), startPortForward(t, "127.0.0.1:0", n2.HTTPAddr)
			const acquire = "acquire job --shared --lease 1m --try"
			var wg sync.WaitGroup
			for _, c := range []struct {
				command, flag, addr string
				works               bool
			}{
				{"ls", "--addr", native.addr, false}, {"ls", "--http", web.addr, false}, {"ls --local", "--http", web.addr, true},
				{acquire, "--http", web.addr, false}, {acquire, "--addr", native.addr, standby == "forward"},
			} {
				wg.Go(func() {
					o := run(c.command, c.flag, c.addr)
					if (o.code == 0) != c.works || strings.Contains(o.stderr, "reached through another port") == c.works {
						t.Errorf("%+v: %+v", c, o)
					}
				})
			}
			run("status", "--http", web.addr)
			wg.Wait()
			for _, f := range advertised {
				if f.withToken.Load() > 0 {
					t.Errorf("%s has received the auth token", f.addr)
				}
			}
			for _, command := range []string{"ls", acquire} {
				for flag, addr := range map[string]string{"--addr": advertised[2].addr, "--http": advertised[3].addr} {
					if o := run(command, flag, addr); o.code != 0 {
						t.Errorf("%s %s: %+v", command, flag, o)
					}
				}
			}
		})
	}
}

// Without an auth token there is nothing to protect, so a standby behind a local proxy may redirect to loopback.
func TestRedirectThroughATunnelIsFollowedWithoutAToken(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, 2, harness.SlowFailureDetection)
	harness.AwaitReady(t, c.Start(t))
	web := startPortForward(t, "127.0.0.1:0", c.Nodes[1].HTTPAddr)
	if o := runCLI(t.Context(), nil, "ls", "--http", web.addr); o.code != 0 {
		t.Errorf("%+v", o)
	}
}
