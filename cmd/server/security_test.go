package main

import (
	"crypto/tls"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/certs/certstest"
	"holdfast/internal/test/harness"
)

// opensslBlock returns the first shell block of a page that contains command.
func opensslBlock(t *testing.T, page, command string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	for _, rest := range strings.Split(string(text), "```sh\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		if strings.Contains(block, command) {
			return block
		}
	}
	t.Fatalf("%s has no block with %q", page, command)
	return ""
}

func runCommands(t *testing.T, dir, commands string) {
	t.Helper()
	cmd := exec.Command("sh", "-euc", commands)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// The manual's openssl commands create certificates that nodes and clients accept.
func TestCertificateCommands(t *testing.T) {
	harness.Need(t, "openssl")
	commands := opensslBlock(t, "docs/running/production.md", "openssl req") + opensslBlock(t, "docs/running/security.md", "openssl req")
	commands = strings.Replace(commands, "DNS:$n.example", "DNS:$n.example,IP:127.0.0.1", 1) // as the page says for IP addresses
	dir := t.TempDir()
	runCommands(t, dir, commands)
	dir += "/holdfast-setup"
	pair := func(name string) certstest.Pair {
		return certstest.Pair{Cert: dir + "/" + name + ".crt", Key: dir + "/" + name + ".key"}
	}
	ca := &certstest.Authority{File: dir + "/ca.crt"}
	d := startInProcess(t, append(tlsEnv(pair("n1/node")), "HOLDFAST_TLS_CA="+ca.File, "HOLDFAST_TLS_CLIENT_CA="+ca.File)...)
	for _, client := range []string{"ann", "n2/node"} {
		for transport, try := range probeByTransport {
			if refusal := try(t, d, clientTLSConfig(t, ca, pair(client)), ""); refusal != "" {
				t.Errorf("%s, %s: %s", client, transport, refusal)
			}
		}
	}
}

// The manual renews one certificate of a running node, for clients that still have the same CA.
func TestRenewalCommands(t *testing.T) {
	t.Parallel()
	harness.Need(t, "openssl")
	dir := t.TempDir()
	runCommands(t, dir, opensslBlock(t, "docs/running/production.md", "openssl req")+"cp -R n1 ../installed")
	setup, installed := dir+"/holdfast-setup", dir+"/installed"
	d := startProcess(t, append(tlsEnv(certstest.Pair{Cert: installed + "/node.crt", Key: installed + "/node.key"}),
		"HOLDFAST_TLS_CA="+installed+"/ca.crt", "HOLDFAST_TLS_CLIENT_CA="+installed+"/ca.crt")...)
	// Under mutual TLS, a peer presents the same certificate as a client.
	connectAsPeer := func() (serial string) {
		cfg := clientTLSConfig(t, &certstest.Authority{File: installed + "/ca.crt"}, certstest.Pair{Cert: installed + "/node.crt", Key: installed + "/node.key"})
		cfg.ServerName = "n1.example"
		cfg.VerifyConnection = func(s tls.ConnectionState) error {
			serial = s.PeerCertificates[0].SerialNumber.String()
			return nil
		}
		if refusal := tryHTTP(t, d, cfg, ""); refusal != "" {
			t.Fatal(refusal)
		}
		return serial
	}
	before := connectAsPeer()

	runCommands(t, setup, opensslBlock(t, "docs/running/security.md", "-out $n/node.crt")+"cp n1/node.crt ../installed/")
	d.process.Signal(syscall.SIGHUP)
	d.awaitLog(t, "reloaded")
	if connectAsPeer() == before {
		t.Error("the node still has the old certificate")
	}
}
