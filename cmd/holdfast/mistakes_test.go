package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/harness"
)

func tempFileWith(t *testing.T, content string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// addToken adds a token with the lock scope to a tokens file, and returns a file that holds it.
func addToken(t *testing.T, tokensFile, name string) string {
	return tempFileWith(t, runCLI(t.Context(), nil, "token", name, "--scope", "lock", "--file", tokensFile).stdout)
}

func TestTokenLeavesAForeignFileAlone(t *testing.T) {
	for content, want := range map[string]string{
		"Zm9vYmFyYmF6cXV4Zm9v\n": "looks like a single token", "HOLDFAST_NODE=n1\n": "looks like a configuration file",
		"# HOLDFAST_NODE=n1\n": "looks like a configuration file", "-----BEGIN PRIVATE KEY-----\n": "looks like a private key", "some notes\n": "line 1",
	} {
		file := tempFileWith(t, content)
		o := runCLI(t.Context(), nil, "token", "ci", "--scope", "lock", "--file", file)
		if o.code != exitFailure || o.stdout != "" || !strings.Contains(o.stderr, want) || mustReadFile(t, file) != content {
			t.Errorf("%q: %+v", content, o)
		}
	}
}

func TestCredentialFileOfAnotherKindIsNamed(t *testing.T) {
	t.Parallel()
	s, tokens := startServer(t), tempFileWith(t, "")
	addToken(t, tokens, "ci")
	pair := certstest.New(t, "ca").Issue(t, certstest.Valid, "n1")
	for args, want := range map[string]string{
		"--auth-token-file " + tokens:                         "a tokens file",
		"--tls-ca " + pair.Key:                                "a private key",
		"--tls-cert " + tokens + " --tls-key " + pair.Key:     "a tokens file",
		"--tls-cert " + pair.Cert + " --tls-key " + pair.Cert: "a certificate",
	} {
		if o := s.runCLI(strings.Fields("ping -c 1 " + args)...); !strings.Contains(o.stderr, "looks like "+want) {
			t.Errorf("%s: %+v", args, o)
		}
	}
}

func TestErrorsQuoteNoSecret(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for _, args := range []string{
		"ping --addr s3cret:s3cret@" + s.nativeAddr, "ping --addr tcp://s3cret@" + s.nativeAddr, "ls --addr me:s3cret,s3cret@" + s.nativeAddr,
		"ping --addr " + s.nativeAddr + ",http://s3cret@" + s.httpAddr, "ls --http http://s3cret@" + s.httpAddr, "bench --addr s3cret@" + s.nativeAddr,
		"ls --proxy ftp://s3cret:s3cret@" + s.httpAddr, "ls --proxy http://s3cret:s3cret@" + s.httpAddr,
		"redis-proxy --listen redis://:s3cret@127.0.0.1:0", "redis-proxy --listen s3cret@127.0.0.1:0",
		"ping --auth-token-file s3cret/base64+", "ls --headers-file s3cret/base64+", "ping --auth-token-file " + strings.Repeat("s3cret", 100),
		"ping --tls-cert " + tempFileWith(t, "") + " --tls-key s3cret", "release job holdfast_s3cret", "redis-proxy --password-file s3cret",
	} {
		if o := s.runCLI(strings.Fields(args)...); o.code == 0 || strings.Contains(o.stdout+o.stderr, "s3cret") {
			t.Errorf("%.80s: %.300q", args, o.stderr)
		}
	}
}

func TestEmptyAddressFlagIsAUsageError(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for _, args := range [][]string{{"--addr", "", "acquire", "job", "--lease=30s"}, {"acquire", "job", "--lease=30s", "--http="}, {"status", "--http", " "}, {"status", "--addr=", "--http="}} {
		if o := s.runCLI(args...); o.code != exitFailure || !strings.Contains(o.stderr, "is empty") || !strings.Contains(o.stderr, "--help") {
			t.Errorf("%q: %+v", args, o)
		}
	}
}

func TestEmptyAddressFlagBesideTheOtherIsIgnored(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for _, args := range [][]string{{"ls", "--addr", s.nativeAddr, "--http", ""}, {"acquire", "job", "--lease=30s", "--addr", "", "--http", s.httpAddr}} {
		if o := runCLI(t.Context(), nil, args...); o.code != exitOK {
			t.Errorf("%q: %+v", args, o)
		}
	}
}

func TestHintForAnotherIdentitysLock(t *testing.T) {
	t.Parallel()
	tokens := tempFileWith(t, "")
	ann, bob := addToken(t, tokens, "ann"), addToken(t, tokens, "bob")
	s := startServer(t, "HOLDFAST_TOKENS_FILE="+tokens)
	token := s.mustRunCLI("acquire", "job", "--lease=30s", "--auth-token-file", ann)
	for _, command := range []string{"release", "extend"} {
		if o := s.runCLI(command, "job", token, "--auth-token-file", bob); !strings.Contains(o.stderr, "the same name") || strings.Contains(o.stderr, adviceScope) {
			t.Errorf("%s: %+v", command, o)
		}
	}
}

// The auth token has only the lock scope, as that of a job would.
func TestLockCommandsSayWhyNoNodeServes(t *testing.T) {
	t.Parallel()
	tokens := tempFileWith(t, "")
	token := addToken(t, tokens, "ci")
	c := harness.NewCluster(t, 3, "HOLDFAST_CLUSTER_MODE=raft", "HOLDFAST_TOKENS_FILE="+tokens)
	for _, n := range c.Nodes {
		n.Env = []string{"HOLDFAST_DATA_DIR=" + t.TempDir()}
	}
	nodes := startServers(t, c)
	harness.Poll(t, "three voters", func() bool { return strings.Count(nodes[0].process.Log.Text(), "promoted to voter") >= 2 })
	nodes[1].process.Kill()
	nodes[2].process.Kill()
	harness.Poll(t, "the lost quorum", func() bool {
		return strings.Contains(nodes[0].runCLI("extend", "job", "8", "--auth-token-file", token).stderr, "there is no quorum")
	})
	list := nodes[0].nativeAddr + "," + nodes[1].nativeAddr + "," + nodes[2].nativeAddr
	if o := nodes[0].runCLI("ping", "-c1", "--addr", list, "--auth-token-file", token); !strings.Contains(o.stderr, "there is no quorum") || strings.Contains(o.stderr, cli.AdviceNoServer) {
		t.Errorf("ping: %+v", o)
	}
	if o := nodes[0].runCLI("ping", "--addr", nodes[1].nativeAddr+","+nodes[2].nativeAddr); strings.Count(o.stderr, cli.AdviceNoServer) != 1 {
		t.Errorf("ping of dead nodes: %+v", o)
	}
	for _, command := range []string{"acquire job --lease=30s --try", "acquire job --lease=30s --wait 6s", "release job 8", "canary", "show job --follow"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			o := runCLI(t.Context(), nil, append(strings.Fields(command), "--addr", nodes[0].nativeAddr, "--auth-token-file", token)...)
			if !strings.Contains(o.stderr, "there is no quorum") || strings.Contains(o.stderr, "forward") || strings.Contains(o.stderr, "deadline exceeded") {
				t.Errorf("%+v", o)
			}
		})
	}
}
