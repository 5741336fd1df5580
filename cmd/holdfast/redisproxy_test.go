package main

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// startRedisProxy starts a proxy and returns a function that checks the last line of a command's reply.
func startRedisProxy(t *testing.T, s *testServer, args ...string) (p *cliProcess, want func(command, reply string)) {
	return startRedisProxyIn(t, s, "", args...)
}

// startRedisProxyIn is startRedisProxy with a shell command around the proxy, as for startCLI.
func startRedisProxyIn(t *testing.T, s *testServer, wrap string, args ...string) (p *cliProcess, want func(command, reply string)) {
	p = s.startCLI(wrap, append([]string{"redis-proxy", "--listen", "127.0.0.1:0"}, args...)...)
	const ready = "serving Redis clients on "
	for !strings.Contains(p.stderr.String(), ready) {
		p.awaitStderr()
	}
	_, addr, _ := strings.Cut(p.stderr.String(), ready)
	nc, err := net.Dial("tcp", strings.Fields(addr)[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	r := bufio.NewReader(nc)
	return p, func(command, reply string) {
		t.Helper()
		nc.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprintf(nc, "%s\r\n", command)
		line, err := r.ReadString('\n')
		if strings.HasPrefix(line, "$") && line != "$-1\r\n" {
			line, err = r.ReadString('\n')
		}
		if !strings.HasPrefix(line, reply) {
			t.Errorf("%s: got %q, %v; want %q", command, line, err, reply)
		}
	}
}

func writeSecret(t *testing.T, content string) (file string) {
	file = filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestRedisProxySurvivesARestart(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	args := []string{"--prefix", "app/", "--default-ttl", "1min", "--password-file", writeSecret(t, "sesame\n")}
	p, want := startRedisProxy(t, s, args...)
	want("SETNX k v", "-NOAUTH")
	want("AUTH sesame", "+OK")
	want("SETNX k v", ":1")
	p.signal(syscall.SIGTERM)
	p.wantExit(exitOK)
	s.wantHeld("app/0/k")
	_, want = startRedisProxy(t, s, args...)
	want("AUTH sesame", "+OK")
	want("DELIFEQ k v", ":1")
	s.wantFree("app/0/k")
}

func TestRedisProxyIdentities(t *testing.T) {
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	newToken := func(name string) string {
		return writeSecret(t, runCLI(t.Context(), nil, "token", name, "--scope", "lock", "--prefix", "redis/0/", "--file", tokens).stdout)
	}
	annToken, bobToken := newToken("ann"), newToken("bob")
	s := startServer(t, "HOLDFAST_TOKENS_FILE="+tokens)
	_, ann := startRedisProxy(t, s, "--auth-token-file", annToken)
	_, bob := startRedisProxy(t, s, "--auth-token-file", bobToken)
	ann("SET k v NX EX 600", "+OK")
	bob("SET k v NX EX 600", "$-1")
	bob("EXISTS k", ":1")
	bob("GET k", "(held by another Holdfast client)")
	bob("DELIFEQ k v", ":0")
	bob("DEL k", "-NOPERM")
	bob("EXPIRE k 1", "-NOPERM")
	ann("GET k", "v")
	ann("DEL k", ":1")
	ann("SELECT 1", "+OK")
	ann("SET k v NX EX 600", "-NOPERM")
	if o := s.runCLI("redis-proxy", "--listen", "127.0.0.1:0", "--auth-token-file", writeSecret(t, "not-a-known-token")); o.code != exitFailure {
		t.Errorf("%+v", o)
	}
}

func TestRedisProxyUsage(t *testing.T) {
	for flag, value := range map[string]string{
		"--listen": "0.0.0.0:0", "--prefix": "", "--default-ttl": "-1s", "--max-connections": "0", "--password-file": writeSecret(t, "\n"),
	} {
		if o := runCLI(t.Context(), nil, "redis-proxy", flag, value); o.code != exitFailure || !strings.Contains(o.stderr, flag) {
			t.Errorf("%s %q: %+v", flag, value, o)
		}
	}
}

// A higher GOGC than Go's lets a burst of scripts outgrow a small memory limit. The user may still set one.
func TestRedisProxyCollectsAtTheUsualPace(t *testing.T) {
	t.Parallel()
	goal := regexp.MustCompile(`(\d+) MB goal`)
	for setting, isHigh := range map[string]bool{"": false, "400": true} {
		p, want := startRedisProxyIn(t, startServer(t), "GOGC="+setting+` GODEBUG=gctrace=1 exec "$@"`)
		start := len(p.stderr.String())
		var goals [][]string
		for i := 0; len(goals) < 2 && !t.Failed(); i++ { // the first collection may have begun at the start
			want(fmt.Sprintf("PING %04000d", i), "0")
			goals = goal.FindAllStringSubmatch(p.stderr.String()[start:], 2)
		}
		if t.Failed() {
			return
		}
		if megabytes, _ := strconv.Atoi(goals[1][1]); (megabytes >= 16) != isHigh {
			t.Errorf("with GOGC=%s, a small heap may grow to %d MB", setting, megabytes)
		}
	}
}

func TestRedisProxyOutlivesItsLogReader(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	// The reader passes on the first line only after it has closed the pipe.
	const wrap = `mkfifo "$FIFO"; (read -r line <"$FIFO"; echo "$line" >&2) & exec "$@" 2>"$FIFO"`
	p, want := startRedisProxyIn(t, s, "FIFO='"+filepath.Join(t.TempDir(), "log")+"'; "+wrap)
	want("SETNX k v", "-") // a refusal is logged
	want("SET k v NX PX 60000", "+OK")
	p.signal(syscall.SIGTERM)
	p.wantExit(exitOK)
}
