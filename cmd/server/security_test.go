package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/certs/certstest"
	"holdfast/internal/test/harness"
)

// The openssl commands in docs/running/security.md create certificates that nodes and clients accept.
func TestCertificateCommands(t *testing.T) {
	harness.Need(t, "openssl")
	page, err := os.ReadFile("../../docs/running/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, commands, found := strings.Cut(string(page), "```sh\nopenssl ")
	commands, _, _ = strings.Cut("openssl "+commands, "```")
	if !found {
		t.Fatal("docs/running/security.md does not make certificates")
	}
	dir := t.TempDir()
	cmd := exec.Command("sh", "-euc", commands)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	pair := func(name string) certstest.Pair {
		return certstest.Pair{Cert: dir + "/" + name + ".crt", Key: dir + "/" + name + ".key"}
	}
	ca := &certstest.Authority{File: dir + "/ca.crt"}
	d := startInProcess(t, append(tlsEnv(pair("n1")), "HOLDFAST_TLS_CA="+ca.File, "HOLDFAST_TLS_CLIENT_CA="+ca.File)...)
	for _, client := range []string{"ann", "n2"} {
		for transport, try := range probeByTransport {
			if refusal := try(t, d, clientTLSConfig(t, ca, pair(client)), ""); refusal != "" {
				t.Errorf("%s, %s: %s", client, transport, refusal)
			}
		}
	}
}
