package access

import (
	"bufio"
	"context"
	"crypto/sha1"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/clitest"
	"holdfast/internal/test/harness"
)

// overRedis sends commands to a proxy that has the caller's auth token.
func (c *cluster) overRedis(t *testing.T) sender {
	var proxies sync.Map // of addresses, by credential
	return func(sub *testing.T, _ *fixture, who credential, request string) string {
		addr, found := proxies.Load(who)
		if !found {
			addr = c.startProxy(t, who, "")
			proxies.Store(who, addr)
		}
		return dialRedis(sub, addr.(string))(request)
	}
}

func (c *cluster) startProxy(t *testing.T, who credential, password string) (addr string) {
	backend, err := client.New([]string{c.active.NativeAddr}, client.WithAuthToken(who.secret()))
	check(t, err)
	cfg := clitest.RedisConfig{Prefix: "app/", Password: password, DefaultTTL: 5 * time.Minute, MaxConnections: 1000}
	ln, err := cfg.Listen("127.0.0.1:0")
	check(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() { clitest.NewRedisProxy(cfg, backend).Serve(ctx, ln) })
	t.Cleanup(func() {
		cancel()
		serving.Wait()
		backend.Close()
	})
	dialRedis(t, ln.Addr().String())("script load " + redisScript)
	return ln.Addr().String()
}

// dialRedis connects, and returns a function that sends a command and returns the first line of its
// reply.
func dialRedis(t *testing.T, addr string) func(command string) string {
	nc, err := net.Dial("tcp", addr)
	check(t, err)
	t.Cleanup(func() { nc.Close() })
	return func(command string) string {
		args := strings.Fields(strings.ReplaceAll(command, "$SHA", fmt.Sprintf("%x", sha1.Sum([]byte(redisScript)))))
		frame := fmt.Sprintf("*%d\r\n", len(args))
		for _, arg := range args {
			frame += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
		}
		nc.SetDeadline(time.Now().Add(harness.Timeout))
		_, err := nc.Write([]byte(frame))
		check(t, err)
		line, err := bufio.NewReader(nc).ReadString('\n') // a short reply arrives whole, and its rest is dropped
		check(t, err)
		return line
	}
}

// A proxy with a password runs no command before it has that password.
func TestRedisPassword(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false)
	addr := c.startProxy(t, operator, "right")
	dialRedis(t, addr)("auth right")
	others := []operation{
		{request: "ping", success: "+PONG"}, {request: "echo x", success: "$1"}, {request: "select 1", success: "+OK"}, {request: "info", success: "$"},
		{request: "client id", success: ":"}, {request: "multi", success: "+OK"}, {request: "script load " + redisScript, success: "$40"},
	}
	for _, op := range append(others, redisOperations...) {
		f, send := c.newFixture(t), dialRedis(t, addr)
		before := f.state(t)
		for _, step := range [][2]string{
			{op.request, "-NOAUTH"}, {"hello 3", "-NOAUTH"},
			{"auth righ", "-WRONGPASS"}, {"auth other right", "-WRONGPASS"}, {"hello 2 auth default rights", "-WRONGPASS"},
			{op.request, "-NOAUTH"},
		} {
			if got := send(f.fill(step[0])); !strings.HasPrefix(got, step[1]) {
				t.Errorf("%s: got %q, want %s", step[0], got, step[1])
			}
		}
		if after := f.state(t); after != before {
			t.Errorf("%s changed\n%sto\n%s", op.request, before, after)
		}
		if got := send("auth right") + send(f.fill(op.request)); !strings.HasPrefix(got, "+OK\r\n"+op.success) {
			t.Errorf("%s after the password: %q", op.request, got)
		}
	}
}
