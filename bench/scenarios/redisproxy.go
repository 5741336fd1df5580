//go:build linux

package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha1"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const releaseScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`

var releaseSHA = fmt.Sprintf("%x", sha1.Sum([]byte(releaseScript)))

// measureRedisProxy compares holdfast redis-proxy with the native protocol of the same cluster, and
// with one Redis without persistence.
func measureRedisProxy(ctx context.Context) error {
	return withCluster(ctx, holdfast{}, 0, func(native *cluster, leader *member) error {
		host, _, _ := net.SplitHostPort(leader.clientAddr)
		proxy := &member{name: "the proxy", clientAddr: host + ":16380"}
		defer proxy.kill()
		redis := &member{name: "Redis", clientAddr: host + ":16379"}
		defer redis.kill()
		err := cmp.Or(
			startRedisServer(ctx, proxy, *cliPath, "redis-proxy", "--listen", proxy.clientAddr, "--addr", strings.Join(native.clientAddrs(), ",")),
			startRedisServer(ctx, redis, "redis-server", "--bind", host, "--port", "16379", "--save", ""))
		if err != nil {
			return err
		}
		printHeader("connections × depth", "native, locks/s", "proxy, locks/s", "Redis, locks/s", "proxy ÷ native (range)", "proxy ÷ Redis")
		for _, load := range []loadShape{{clients: 1, depth: 1}, {clients: 50, depth: 1}, {clients: 1, depth: 50}} {
			if err := compareProxyRates(ctx, native, proxy, redis, load); err != nil {
				return err
			}
		}
		process := &cluster{members: []*member{proxy}}
		usual, errUsual := process.maxMemoryMB("VmHWM")
		errLoad := loadToTheLimits(ctx, proxy.clientAddr)
		most, errMost := process.maxMemoryMB("VmHWM")
		fmt.Printf("\nPeak resident memory of the proxy: %d MB, and %d MB at its limits\n", usual, most)
		return cmp.Or(errUsual, errLoad, errMost)
	})
}

// loadToTheLimits pipelines commands of the largest size, each for 64 keys, on all the connections that
// a proxy accepts by default. The proxy may refuse some, or time out.
func loadToTheLimits(ctx context.Context, addr string) error {
	const script = `for _, key in ipairs(KEYS) do redis.call("set", key, ARGV[1], "nx", "px", 60000) end return 1`
	for i := range 1024 {
		c, err := dialRedis(addr)
		if err != nil {
			return err
		}
		defer c.Close()
		var pipeline []byte
		for command := range 2 {
			args := []string{"EVAL", script, "64"}
			for key := range 64 {
				args = append(args, fmt.Sprintf("%4d-%d-%480d", i, command, key))
			}
			pipeline = appendRedisCommand(pipeline, append(args, strings.Repeat("v", 256)))
		}
		c.SetDeadline(time.Now().Add(clusterTimeout))
		if _, err := c.Write(pipeline); err != nil {
			return err
		}
	}
	return sleep(ctx, 10*time.Second)
}

// compareProxyRates prints one row. It alternates between the three, as compareRates does.
func compareProxyRates(ctx context.Context, native *cluster, proxy, redis *member, load loadShape) error {
	via := func(m *member) *cluster { return &cluster{redisLocks{addr: m.clientAddr}, native.members} }
	var nativeRates, proxyRates, redisRates, toNative, toRedis []float64
	for range *rounds {
		n, errN := native.measureRate(ctx, load, *roundTime)
		p, errP := via(proxy).measureRate(ctx, load, *roundTime)
		r, errR := via(redis).measureRate(ctx, load, *roundTime)
		if err := cmp.Or(errN, errP, errR); err != nil {
			return err
		}
		nativeRates = append(nativeRates, n)
		proxyRates = append(proxyRates, p)
		redisRates = append(redisRates, r)
		toNative, toRedis = append(toNative, p/n), append(toRedis, p/r)
	}
	fmt.Printf("| %d × %d | %.0f | %.0f | %.0f | %.2f (%.2f–%.2f) | %.2f |\n", load.clients, load.depth, median(nativeRates), median(proxyRates),
		median(redisRates), median(toNative), slices.Min(toNative), slices.Max(toNative), median(toRedis))
	return nil
}

// startRedisServer starts a program that speaks the Redis protocol, and loads the release script.
func startRedisServer(ctx context.Context, m *member, program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.SysProcAttr = []string{}, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	m.cmd = cmd
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	for sleep(ctx, 20*time.Millisecond) == nil {
		if c, err := dialRedis(m.clientAddr); err == nil {
			defer c.Close()
			return c.expect("$40", "SCRIPT", "LOAD", releaseScript)
		}
	}
	return fmt.Errorf("wait for %s: %w", m.name, ctx.Err())
}

// redisLocks is a Holdfast cluster whose clients connect to a Redis port instead.
type redisLocks struct {
	holdfast
	addr string
}

func (s redisLocks) connect(context.Context, []string) (locker, error) { return dialRedis(s.addr) }

// redisConn takes locks as Redis libraries do. Several workers can share it.
type redisConn struct {
	net.Conn
	r *bufio.Reader

	mu       sync.Mutex    // guards writing and lastRead
	lastRead chan struct{} // closed when the reply to the last command has been read; nil before the first
}

func dialRedis(addr string) (*redisConn, error) {
	nc, err := net.DialTimeout("tcp", addr, clusterTimeout)
	return &redisConn{Conn: nc, r: bufio.NewReader(nc)}, err
}

func (c *redisConn) lockAndUnlock(_ context.Context, key string) error {
	value := rand.Text()
	if err := c.expect("+OK", "SET", key, value, "NX", "PX", "30000"); err != nil {
		return err
	}
	return c.expect(":1", "EVALSHA", releaseSHA, "1", key, value)
}

func appendRedisCommand(b []byte, args []string) []byte {
	b = fmt.Appendf(b, "*%d\r\n", len(args))
	for _, arg := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b
}

// expect sends a command and checks the first line of its reply.
func (c *redisConn) expect(want string, args ...string) error {
	command := appendRedisCommand(nil, args)
	read := make(chan struct{})
	defer close(read)
	c.mu.Lock()
	c.SetDeadline(time.Now().Add(clusterTimeout))
	_, err := c.Write(command)
	previous := c.lastRead
	c.lastRead = read
	c.mu.Unlock()
	if previous != nil {
		<-previous
	}
	if err != nil {
		return err
	}
	line, err := c.r.ReadString('\n')
	if err == nil && line != want+"\r\n" {
		err = fmt.Errorf("%s: %q", args[0], line)
	}
	return err
}
