package main

import (
	"strings"
	"testing"

	"holdfast/internal/daemon/certs/certstest"
)

// A refusal names what is missing or wrong, on every way to a node.
func TestRefusalsNameTheirCause(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t, "ca")
	pair := ca.Issue(t, certstest.Valid, "127.0.0.1")
	s := startServer(t, "HOLDFAST_AUTH_TOKEN=a-token-for-this-test", "HOLDFAST_TLS_CERT="+pair.Cert, "HOLDFAST_TLS_KEY="+pair.Key, "HOLDFAST_TLS_CLIENT_CA="+ca.File)
	certificate := "HOLDFAST_TLS_CERT=" + pair.Cert + " HOLDFAST_TLS_KEY=" + pair.Key
	ways := []string{"ls --http " + s.httpAddr, "ping --addr " + s.nativeAddr, "ping --addr https://" + s.httpAddr}
	for _, c := range []struct {
		env            string
		commands       []string
		want, unwanted string
	}{
		{"", ways, "--tls-cert and --tls-key", "auth token"},
		{certificate, append(ways, "acquire k --lease=30s --addr "+s.nativeAddr), adviceAuth, "no active node"},
		{certificate + " HOLDFAST_AUTH_TOKEN=wrong", append(ways, "acquire k --lease=30s --addr "+s.nativeAddr), "came from HOLDFAST_AUTH_TOKEN.", adviceAuth},
		{certificate, []string{"ls --http " + s.nativeAddr, "ping --addr https://" + s.nativeAddr}, "this is the native port", "proxy"},
		{certificate + " HOLDFAST_AUTH_TOKEN=a-token-for-this-test", []string{"ping --http https://" + s.httpAddr + "/wrong"}, "check the base path", "proxy"},
	} {
		for _, command := range c.commands {
			r := runCLI(t.Context(), append(strings.Fields(c.env), "HOLDFAST_TLS_CA="+ca.File), strings.Fields(command)...)
			if r.code == 0 || !strings.Contains(r.stderr, c.want) || strings.Contains(r.stderr, c.unwanted) {
				t.Errorf("%s: want %q, got %+v", command, c.want, r)
			}
		}
	}
}
