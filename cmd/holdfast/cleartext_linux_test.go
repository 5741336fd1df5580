package main

import (
	"strings"
	"testing"
)

// Linux connects 0.0.0.0 to loopback, so that address stands for another machine here.
func elsewhere(addr string) string { return strings.Replace(addr, "127.0.0.1", "0.0.0.0", 1) }

func TestAuthTokenIsNotSentInClearText(t *testing.T) {
	t.Parallel()
	const token = "HOLDFAST_AUTH_TOKEN=a-token-for-this-test"
	s := startServer(t, token)
	native, web := elsewhere(s.nativeAddr), elsewhere(s.httpAddr)
	const acquire = "acquire k --shared --lease=30s "
	for command, advice := range map[string]string{
		acquire + "--addr " + native:                        "set HOLDFAST_TLS=false",
		acquire + "--http " + web:                           "use http://",
		"ping -c 1 --addr " + native:                        "set HOLDFAST_TLS=false",
		"ls --addr " + native:                               "set HOLDFAST_TLS=false",
		"ls --http " + web:                                  "use http://",
		"redis-proxy --listen 127.0.0.1:0 --addr " + native: "set HOLDFAST_TLS=false",
	} {
		if o := runCLI(t.Context(), []string{token}, strings.Fields(command)...); o.code == 0 || !strings.Contains(o.stdout+o.stderr, advice) {
			t.Errorf("%s: %+v; want %q", command, o, advice)
		}
		if strings.HasPrefix(command, "redis-proxy") {
			continue
		}
		for _, o := range []cliResult{
			runCLI(t.Context(), []string{token, "HOLDFAST_TLS=false"}, strings.Fields(command)...),
			runCLI(t.Context(), []string{token, "HOLDFAST_TLS=true"}, strings.Fields(command+" --tls=false")...),
			runCLI(t.Context(), []string{token}, strings.Fields(strings.Replace(command, "0.0.0.0", "localhost", 1))...),
		} {
			if o.code != 0 {
				t.Errorf("%s where clear text is allowed: %+v", command, o)
			}
		}
	}
	for _, command := range []string{acquire + "--http", acquire + "--addr", "ls --http"} {
		if o := runCLI(t.Context(), []string{token}, strings.Fields(command+" http://"+web)...); o.code != 0 {
			t.Errorf("%s http://: %+v", command, o)
		}
	}
}
