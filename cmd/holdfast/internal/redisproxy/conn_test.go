package redisproxy

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

func TestPassword(t *testing.T) {
	inBubble(t, func(t *testing.T, s *holdfasttest.Server, _ *testProxy) {
		p := startProxy(t, s, Config{Password: "secret"})
		for _, login := range [][]string{{"auth", "secret"}, {"auth", "default", "secret"}, {"hello", "3", "auth", "default", "secret"}} {
			c := p.connect()
			c.want("-WRONGPASS", "auth", "")
			c.want("-WRONGPASS", "auth", "ann", "secret")
			c.want("-WRONGPASS", "hello", "3", "auth", "default", "wrong")
			c.want("-NOAUTH", "hello", "3")
			c.want("-NOAUTH", "del", "k")
			c.want("-NOAUTH", "eval", "return 1", "0")
			c.do(login...)
			time.Sleep(2 * ioTimeout)
			c.want(":0", "del", "k")
		}
		wantReply(t, "a client that never authenticates", p.connect().receive(), "closed")
	})
}

func TestOtherAddressesNeedAPassword(t *testing.T) {
	for _, addr := range []string{":0", "0.0.0.0:0", "[::]:0", ""} {
		if _, err := (Config{}).Listen(addr); !errors.Is(err, ErrPasswordNeeded) {
			t.Errorf("%q: %v", addr, err)
		}
	}
}

// None of these inputs may reach the DEL that follows it.
func TestInputThatEndsTheConnection(t *testing.T) {
	s := holdfasttest.New(t)
	addr := startProxy(t, s, Config{MaxConnections: 100}).listen(t.Context())
	dial(t, addr).want("+OK", "set", "k", "v", "ex", "600")
	large := strings.Repeat("x", resp.MaxArgBytes)
	for input, want := range map[string]string{
		"POST / HTTP/1.1\r\n":                   "closed",
		"PUT / HTTP/1.1\r\nhOsT: localhost\r\n": "-unknown command",
		"SUBSCRIBE a\r\n":                       "-REFUSED",
		"psubscribe a*\r\n":                     "-REFUSED",
		"SSUBSCRIBE a\r\n":                      "-REFUSED",
		"MONITOR\r\n":                           "-REFUSED",
		"QUIT\r\n":                              "+OK",
		"*1\r\n$60000000\r\n":                   "-an argument may have",
		"*1000000\r\n":                          "-more than 256 arguments",
		"*x\r\n":                                "-invalid multibulk length",
		"*1\r\n$-1\r\n":                         "-invalid bulk length",
		"*1\r\n$1\r\nabc":                       "-expected CRLF",
		"GET \"k\"\r\n":                         "-no quotes",
		large:                                   "-too big inline request",
		string(encodeCommand("ping", large+large)):               "-an argument may have",
		string(encodeCommand("del", large, large, large, large)): "-an argument may have",
	} {
		c := dial(t, addr)
		c.Write([]byte(input + "DEL k\r\n"))
		wantReply(t, input[:min(len(input), 20)], c.receive(), want)
		wantReply(t, "the next reply", c.receive(), "closed")
	}
	wantHolders(t, s, "k", 1)
}

func TestUnfinishedCommandTimesOut(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *holdfasttest.Server, p *testProxy) {
		c := p.connect()
		c.Write([]byte("\r\n*0\r\nPING\r\n*2\r\n$3\r\nge"))
		wantReply(t, "PING", c.receive(), "+PONG")
		wantReply(t, "the rest", c.receive(), "closed")
	})
}

func TestConnectionLimit(t *testing.T) {
	addr := startProxy(t, holdfasttest.New(t), Config{MaxConnections: 1}).listen(t.Context())
	first := dial(t, addr)
	first.want("+PONG", "ping")
	wantReply(t, "the second connection", dial(t, addr).receive(), "-max number of clients")
	first.Close()
	for deadline := time.Now().Add(time.Minute); dial(t, addr).do("ping") != "+PONG"; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the closed connection still counts")
		}
	}
}

func TestShutdownAnswersTheCommandInFlight(t *testing.T) {
	s := holdfasttest.New(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	c := dial(t, startProxy(t, s, Config{MaxConnections: 1}).listen(ctx))
	s.SetDelay(time.Hour)
	c.send("set", "k", "v", "ex", "600")
	for deadline := time.Now().Add(time.Minute); len(s.Holders("redis/0/k")) == 0 && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
	stop()
	s.SetDelay(0)
	wantReply(t, "SET", c.receive(), "+OK")
	wantReply(t, "the next reply", c.receive(), "closed")
	wantHolders(t, s, "k", 1)
}
