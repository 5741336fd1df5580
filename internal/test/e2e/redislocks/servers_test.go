package redislocks

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"holdfast/client/holdfasttest"
	"holdfast/internal/test/harness"
)

const password = "open-sesame"

func TestMain(m *testing.M) { os.Exit(harness.WithPrograms(m, harness.Holdfast).Run()) }

func awaitPort(t *testing.T, addr string) {
	harness.Poll(t, addr, func() bool {
		nc, err := net.Dial("tcp", addr)
		return err == nil && nc.Close() == nil
	})
}

func startRedis(t *testing.T) (addr string) {
	harness.Need(t, "redis-server")
	addr = harness.ReserveAddr(t)
	host, port, _ := net.SplitHostPort(addr)
	harness.Start(t, exec.Command("redis-server", "--bind", host, "--port", port, "--dir", t.TempDir(), "--save", "",
		"--requirepass", password, "--masterauth", password, "--repl-diskless-sync-delay", "0"))
	awaitPort(t, addr)
	return addr
}

func startProxy(t *testing.T, cluster *holdfasttest.Server) (addr string) {
	addr = harness.ReserveAddr(t)
	passwordFile := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(passwordFile, []byte(password), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(harness.Holdfast.Path(), "redis-proxy", "-q", "--listen", addr, "--password-file", passwordFile, "--addr", strings.Join(cluster.Addrs(), ","))
	cmd.Env = []string{}
	harness.Start(t, cmd)
	awaitPort(t, addr)
	return addr
}

func redisURL(addr string) string { return fmt.Sprintf("redis://:%s@%s/2", password, addr) }

func connect(t *testing.T, addr string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: addr, Password: password})
	t.Cleanup(func() { c.Close() })
	return c
}

// startRelay forwards connections to target until cut is called.
func startRelay(t *testing.T, target string) (addr string, cut func()) {
	return startFilter(t, target, func(server io.Writer, client io.Reader) { io.Copy(server, client) })
}

// startFilter is like startRelay, but leaves it to forward to pass on what a client sends.
func startFilter(t *testing.T, target string, forward func(server io.Writer, client io.Reader)) (addr string, cut func()) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var accepting, copying sync.WaitGroup
	var conns []net.Conn
	accepting.Go(func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			conns = append(conns, in)
			if out, err := net.Dial("tcp", target); err == nil {
				conns = append(conns, out)
				copying.Go(func() {
					io.Copy(in, out)
					in.Close() // ioredis waits for this after QUIT
				})
				copying.Go(func() { forward(out, in) })
			}
		}
	})
	cut = func() {
		ln.Close()
		accepting.Wait()
		for _, nc := range conns {
			nc.Close()
		}
		copying.Wait()
	}
	t.Cleanup(cut)
	return ln.Addr().String(), cut
}
