package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/certs/certstest"
	"holdfast/internal/test/harness"
)

// opensslBlock returns the first shell block of a page that creates a certificate.
func opensslBlock(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	for _, rest := range strings.Split(string(text), "```sh\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		if strings.Contains(block, "openssl req") {
			return block
		}
	}
	t.Fatalf("%s does not make certificates", page)
	return ""
}

// The manual's openssl commands create certificates that nodes and clients accept.
func TestCertificateCommands(t *testing.T) {
	harness.Need(t, "openssl")
	commands := opensslBlock(t, "docs/running/production.md") + opensslBlock(t, "docs/running/security.md")
	commands = strings.Replace(commands, "DNS:$n.example", "DNS:$n.example,IP:127.0.0.1", 1) // as the page says for IP addresses
	dir := t.TempDir()
	cmd := exec.Command("sh", "-euc", commands)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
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
