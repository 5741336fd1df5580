package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/fakeserver"
)

// configFromEnv returns the configuration that NewFromEnv builds from exactly these variables.
func configFromEnv(t *testing.T, env []string, opts ...Option) (*config, error) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "HOLDFAST_") {
			t.Setenv(name, "") // restores it after the test
			os.Unsetenv(name)
		}
	}
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv("HOLDFAST_"+name, value)
	}
	c, err := NewFromEnv(append(opts, WithDialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}))...)
	if err != nil {
		return nil, err
	}
	c.Close()
	return &c.cfg, nil
}

func TestNewFromEnv(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("from-file\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	local := []string{"127.0.0.1:7620"}
	for _, want := range []struct {
		env   []string
		opts  []Option
		addrs []string
		auth  string
		tls   bool
	}{
		{addrs: local},
		{env: []string{"ADDRS= n1, n2:1\n7630 n1", "ADDR=other"}, addrs: []string{"n1:7620", "n2:1", "127.0.0.1:7630"}},
		{env: []string{"AUTH_TOKEN=secret\r", "TLS=true"}, addrs: local, auth: "secret", tls: true},
		{env: []string{"AUTH_TOKEN_FILE=" + file, "TLS=false"}, addrs: local, auth: "from-file"},
		{env: []string{"TLS_SERVER_NAME=locks"}, addrs: local, tls: true},
		{
			env:  []string{"AUTH_TOKEN_FILE=/missing", "TLS_CA=/missing"},
			opts: []Option{WithAuthToken("given"), WithTLS(&tls.Config{})}, addrs: local, auth: "given", tls: true,
		},
	} {
		got, err := configFromEnv(t, want.env, want.opts...)
		if err != nil {
			t.Errorf("%q: %v", want.env, err)
		} else if !slices.Equal(got.addrs, want.addrs) || got.authToken() != want.auth || (got.tls.Config != nil) != want.tls {
			t.Errorf("%q: addresses %q, token %q, TLS %v", want.env, got.addrs, got.authToken(), got.tls.Config != nil)
		}
	}
}

func TestNewFromEnvNamesTheBadVariable(t *testing.T) {
	for _, env := range [][]string{
		{"ADDRS=http://n1:7621"}, {"ADDRS=,"}, {"ADDRS=n1:0"}, {"HTTP_ADDRS=n1"}, {"ADDR=n1"},
		{"AUTH_TOKEN_FILE=/missing"}, {"AUTH_TOKEN=secret", "AUTH_TOKEN_FILE=/missing"},
		{"TLS=perhaps"}, {"TLS_CA=/missing"}, {"TLS_CERT=/missing"},
	} {
		name, _, _ := strings.Cut(env[0], "=")
		if _, err := configFromEnv(t, env); err == nil || !strings.Contains(err.Error(), "HOLDFAST_"+name) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", env, err)
		}
	}
}

func TestNewFromEnvRefusesAFallbackToLocalhost(t *testing.T) {
	for env, want := range map[string]string{
		"ADDRS=": "HOLDFAST_ADDRS is set but empty", "SERVERS=s3cret": "HOLDFAST_SERVERS is set, but", "URL=s3cret": "HOLDFAST_URL is set, but",
		"URL=n1 ADDRS=n2": "<nil>", "NATIVE_ADDR=:7620": "<nil>", "URL=": "<nil>", "": "<nil>",
	} {
		_, err := configFromEnv(t, strings.Fields(env))
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s: %v", env, err)
		}
	}
}

func TestNewWithoutAddressesReadsTheEnvironment(t *testing.T) {
	t.Setenv("HOLDFAST_ADDRS", "127.0.0.1:1")
	t.Setenv("HOLDFAST_AUTH_TOKEN", "secret")
	for given, want := range map[string]string{"": "127.0.0.1:1 secret", "127.0.0.1:2": "127.0.0.1:2 "} {
		c, err := New(strings.Fields(given), WithDialer(fakeserver.NewNetwork().Dial))
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		if got := c.cfg.addrs[0] + " " + c.cfg.authToken(); got != want {
			t.Errorf("New(%q) has %q, want %q", given, got, want)
		}
	}
	os.Unsetenv("HOLDFAST_ADDRS")
	if _, err := New(nil); err == nil {
		t.Error("an empty list leads to localhost")
	}
}

func TestLoginInAnAddressIsNotQuoted(t *testing.T) {
	for _, addr := range []string{"me:s3cret@n1:7620", "s3cret@n1:7620", "n2:7620,me:s3cret@n1:7620", "http://me:s3cret,s3cret@n1"} {
		_, fromEnv := configFromEnv(t, []string{"ADDRS=" + addr})
		cfg := defaultConfig()
		cfg.addrs = append(strings.Split(addr, ","), "n3:7620")
		for _, err := range []error{fromEnv, cfg.validate()} {
			if err == nil || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("%s: %v", addr, err)
			}
		}
	}
}
