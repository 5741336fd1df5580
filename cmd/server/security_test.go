package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/daemon/certs/certstest"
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
	commands := "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=CA -keyout ca.key -out ca.crt\n" +
		opensslBlock(t, "docs/running/security.md", "n1/node.crt") + opensslBlock(t, "docs/running/security.md", "ann.crt")
	commands = strings.Replace(commands, "DNS:n1.example", "DNS:n1.example,IP:127.0.0.1", 1) // as the page says for IP addresses
	dir := t.TempDir()
	runCommands(t, dir, commands)
	pair := func(name string) certstest.Pair {
		return certstest.Pair{Cert: dir + "/" + name + ".crt", Key: dir + "/" + name + ".key"}
	}
	ca := &certstest.Authority{File: dir + "/ca.crt"}
	d := startInProcess(t, append(tlsEnv(pair("n1/node")), "HOLDFAST_TLS_CA="+ca.File, "HOLDFAST_TLS_CLIENT_CA="+ca.File)...)
	for _, client := range []string{"ann", "n1/node"} {
		for transport, try := range probeByTransport {
			if refusal := try(t, d, clientTLSConfig(t, ca, pair(client)), ""); refusal != "" {
				t.Errorf("%s, %s: %s", client, transport, refusal)
			}
		}
	}
}
