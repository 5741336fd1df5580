package client

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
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
	// A dial that failed before Close would add a warning to the log that the caller checks.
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
		} else if !slices.Equal(got.addrs, want.addrs) || got.authToken() != want.auth || (got.tls != nil) != want.tls {
			t.Errorf("%q: addresses %q, token %q, TLS %v", want.env, got.addrs, got.authToken(), got.tls != nil)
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

func TestNewFromEnvWarnsOfAFallbackToLocalhost(t *testing.T) {
	for env, want := range map[string]string{
		"ADDRS=": "HOLDFAST_ADDRS is set but empty", "SERVERS=n1": "HOLDFAST_SERVERS is ignored",
		"URL=n1 ADDRS=n2": "", "NATIVE_ADDR=:7620": "", "": "",
	} {
		t.Run(env, func(t *testing.T) {
			var logged strings.Builder
			_, err := configFromEnv(t, strings.Fields(env), WithLogger(slog.New(slog.NewTextHandler(&logged, nil))))
			if got := logged.String(); err != nil || !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("error %v, logged %q", err, got)
			}
		})
	}
}

func TestLoginInAnAddressIsNotQuoted(t *testing.T) {
	for _, addr := range []string{"me:s3cret@n1:7620", "s3cret@n1:7620", "n2:7620,me:s3cret@n1:7620", "http://me:s3cret,s3cret@n1"} {
		_, fromEnv := configFromEnv(t, []string{"ADDRS=" + addr})
		cfg := defaultConfig()
		cfg.addrs = strings.Split(addr, ",")
		for _, err := range []error{fromEnv, cfg.validate()} {
			if err == nil || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("%s: %v", addr, err)
			}
		}
	}
}

// Released versions accepted such a list, and never connected to the entry with the login.
func TestLoginBesideGoodAddressesIsLeftOut(t *testing.T) {
	var logged strings.Builder
	cfg := defaultConfig()
	cfg.addrs, cfg.log = []string{"s3cret@n1:7620", "n2:7620"}, slog.New(slog.NewTextHandler(&logged, nil))
	if err := cfg.validate(); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(cfg.addrs, []string{"n2:7620"}) || !strings.Contains(logged.String(), "login") || strings.Contains(logged.String(), "s3cret") {
		t.Errorf("addresses %q, log %q", cfg.addrs, &logged)
	}
}
