package config

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"holdfast/internal/auth"
	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/testenv"
)

func loadArgs(t *testing.T, args []string, vars ...string) *Settings {
	t.Helper()
	testenv.Set(t, vars...)
	var sources Sources
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	sources.AddFlags(fs)
	if err := fs.Parse(args); err != nil {
		t.Fatal(err)
	}
	return Load(sources)
}

func flagName(variable string) string {
	return "--" + strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "HOLDFAST_"), "_", "-"))
}

// Every setting, and every ordinary spelling, gives the same value from every source.
func TestSpellingsFromEverySource(t *testing.T) {
	cases := [][3]string{
		{"HOLDFAST_DEFAULT_LEASE", "45", "45s"}, {"HOLDFAST_MAX_LEASE", "2d", "48h"}, {"HOLDFAST_KEEPALIVE", " 5 Min ", "5m"},
		{"HOLDFAST_MAX_KEY_BYTES", "1.5GiB", "1536MiB"}, {"HOLDFAST_MAX_KEY_BYTES", "1GB", "1000000000B"}, {"HOLDFAST_MAX_KEYS", "10 ", "10"},
		{"HOLDFAST_PREEMPT", "No", "false"}, {"HOLDFAST_LOG_LEVEL", "WARNING", "warn"}, {"HOLDFAST_UI", "0", "off"},
		{"HOLDFAST_NATIVE_ADDR", "7000", "127.0.0.1:7000"}, {"HOLDFAST_HTTP_ADDR", "0.0.0.0", "0.0.0.0:7621"},
		{"HOLDFAST_ADVERTISE_NATIVE", "n1", "n1:7620"}, {"HOLDFAST_ADVERTISE_HTTP", "n1,,http://lb", "http://n1:7621,http://lb"},
		{"HOLDFAST_PEERS", "a=a b = http://b\n c=[::3]:1,", "a=http://a:7621,b=http://b:7621,c=http://[::3]:1"},
		{"HOLDFAST_ALLOWED_HOSTS", "a b,", "a,b"}, {"HOLDFAST_CLUSTER_SECRET", "old horse battery, new horse battery,", secretMask + "," + secretMask},
	}
	for name, value := range validValues {
		cases = append(cases, [3]string{name, value[0], value[1]})
	}
	for _, c := range cases {
		name, text, want := c[0], c[1], c[2]
		loaded := []*Settings{
			loadEnv(t, "\ufeff"+name+"="+text+"\r"),
			loadArgs(t, []string{"--config", writeTempFile(t, "\ufeff"+name+`="`+text+"\"\r\n")}),
		}
		if !loaded[0].lookup(name).isSecret() {
			loaded = append(loaded, loadArgs(t, []string{flagName(name) + "=" + text}))
		}
		for _, s := range loaded {
			if st := s.lookup(name); st.displayValue() != want {
				t.Errorf("%s=%q from %s: got %s, want %s; problems %q", name, text, st.source, st.displayValue(), want, s.Problems)
			}
		}
	}
}

func TestPrecedence(t *testing.T) {
	file := writeTempFile(t, "HOLDFAST_MAX_KEYS=1\nHOLDFAST_MAX_WAITERS=1\nHOLDFAST_MAX_PENDING=1\n")
	s := loadArgs(t, []string{"--config", file, "--max-keys=3", "--auth-token-file", writeTempFile(t, "token-from-the-flag"),
		"--allowed-hosts=a", "--allowed-hosts=b"},
		"HOLDFAST_MAX_KEYS=2", "HOLDFAST_MAX_WAITERS=2", "HOLDFAST_MAX_PENDING=", "HOLDFAST_AUTH_TOKEN=token-from-the-environment")
	if len(s.Problems) > 0 || s.MaxKeys != 3 || s.MaxWaiters != 2 || s.MaxPending != 1 || s.AuthToken != "token-from-the-flag" || len(s.AllowedHosts) != 2 {
		t.Errorf("problems %q, config %+v", s.Problems, s.Config)
	}
}

// However a file tries to set the auth token, the result is that token or an error, never a server
// without authentication.
func TestEnvFile(t *testing.T) {
	const token = "hunter2#hunter2=="
	for text, problem := range map[string]string{
		"\ufeffHOLDFAST_AUTH_TOKEN=%s\r\n":                     "",
		"# comment\r\r  export HOLDFAST_AUTH_TOKEN = '%s' # c": "",
		"TZ=UTC\nHOLDFAST_AUTH_TOKEN=%s # comment":             "",
		"HOLDFAST_AUTH_TOKEN: %s":                              "line 1: expected HOLDFAST_NAME=value",
		"HOLDFAST_AUTH_TOKEN:%s":                               "line 1: expected HOLDFAST_NAME=value",
		"HOLDFAST_AUTH_TOKEN=\n%s":                             "line 2: expected",
		"auth-token=%s":                                        "line 1: expected",
		"AUTH_TOKEN=%s":                                        "did you mean HOLDFAST_AUTH_TOKEN?",
		"HOLDFAST_AUTH_TOKEN= #%s":                             "put the secret in quotes",
		"HOLDFAST_AUTH_TOKEN=${%s}":                            "not expanded",
		"HOLDFAST_AUTH_TOKEN=\"%s\nHOLDFAST_NODE=\"a\"":        "line 1: unbalanced quotes",
		"HOLDFAST_DATA_DIR=a HOLDFAST_AUTH_TOKEN=%s":           "line 1: two settings",
		"HOLDFAST_PEERS=A=a,\nB=b\nHOLDFAST_AUTH_TOKEN=%s":     "put its value in quotes",
	} {
		s := loadArgs(t, []string{"--config", writeTempFile(t, fmt.Sprintf(text, token))})
		got := strings.Join(s.Problems, "\n")
		if problem == "" && (got != "" || s.AuthToken != token) || !strings.Contains(got, problem) {
			t.Errorf("%q: got %q, want %q", text, got, problem)
		}
		if strings.Contains(fmt.Sprint(s.Problems, s.Warnings), "hunter2") {
			t.Errorf("%q: the token shows in %q %q", text, s.Problems, s.Warnings)
		}
	}
}

func TestWarnings(t *testing.T) {
	_, entry, _ := auth.New(" josé ", []string{"lock"}, []string{"build/*"})
	for variable, want := range map[string]string{
		"HOLDFAST_VERSION=1": "ignored", "HOLDFAST_HOME=/opt": "ignored", "HOLDFAST_URL=x": "ignored", "HOLDFAST_UID=1": "ignored",
		"HOLDFAST_PORT=8000": "HOLDFAST_NATIVE_ADDR", "HOLDFAST_HTTP_PORT=8000": "HOLDFAST_HTTP_ADDR", "HOLDFAST_ADDR=a": "listens on",
		"HOLDFAST_TOKENS_FILE=" + writeTempFile(t, "\ufeff"+entry+" \r\n\r\n"): `token "josé": prefix "build/*" is matched literally`,
		"HOLDFAST_REATTACH_GRACE=999ms":                                        "fencing", "HOLDFAST_REATTACH_GRACE=0s": "fencing",
		"HOLDFAST_TOKENS_FILE=" + writeTempFile(t, ""): "every client is denied",
	} {
		if s := loadEnv(t, variable); len(s.Problems) > 0 || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], want) {
			t.Errorf("%s: problems %q, warnings %q; want a warning with %q", variable, s.Problems, s.Warnings, want)
		}
	}
}

func TestPeerDefaultsFollowTheNode(t *testing.T) {
	vars := []string{"HOLDFAST_NODE=a", "HOLDFAST_PEERS=a=a:8000,b=b", behindProxyEnv, clusterSecretEnv}
	if got := loadEnv(t, append(vars, "HOLDFAST_HTTP_ADDR=127.0.0.1:8000")...).Problems; len(got) != 1 || !strings.Contains(got[0], `"b=b" needs a port`) {
		t.Errorf("on another port: %q", got)
	}
	s := loadEnv(t, append(vars, tlsEnv(certstest.New(t, "ca").Issue(t, certstest.Valid, "a"))...)...)
	if got := s.LinkConfig().Peers[1].URL; len(s.Problems) > 0 || got != "https://b:7621" {
		t.Errorf("with TLS: %s, %q", got, s.Problems)
	}
}

func TestReloadNamesWhatNeedsARestart(t *testing.T) {
	file := writeTempFile(t, "")
	s := loadArgs(t, []string{"--config", file, "--max-waiters=5"})
	if err := os.WriteFile(file, []byte("HOLDFAST_LOG_LEVEL=debug\nHOLDFAST_MAX_LEASE=1h\nHOLDFAST_AUTH_TOKEN=correct-horse"), 0o600); err != nil {
		t.Fatal(err)
	}
	fresh, restart := s.Reload()
	if fresh.LogLevel != "debug" || !slices.Equal(restart, []string{"HOLDFAST_MAX_LEASE", "HOLDFAST_AUTH_TOKEN"}) {
		t.Errorf("level %s, restart for %q", fresh.LogLevel, restart)
	}
}

func TestEmptyFileWarns(t *testing.T) {
	if s := loadArgs(t, []string{"--config", writeTempFile(t, "\n")}); len(s.Problems) > 0 || len(s.Warnings) != 1 {
		t.Errorf("problems %q, warnings %q", s.Problems, s.Warnings)
	}
}

func TestClientSettings(t *testing.T) {
	for _, c := range []struct{ setting, inFile, inEnvironment string }{
		{"HOLDFAST_TLS=false", "only clients read it", ""},
		{"HOLDFAST_ADDRS=n1,n2", "HOLDFAST_PEERS", ""},
		{"HOLDFAST_HTTP_ADDRS=:7621", "HOLDFAST_HTTP_ADDR", ""},
		{"HOLDFAST_TLS_SERVER_NAME=n1", "only clients read it", ""},
		{"HOLDFAST_HEADERS=X-Login: secret", "only clients read it", ""},
	} {
		name, value, _ := strings.Cut(c.setting, "=")
		check := func(s *Settings, want string) {
			t.Helper()
			got := strings.Join(s.Warnings, "\n")
			if len(s.Problems) > 0 || len(s.Warnings) != min(len(want), 1) || !strings.Contains(got, want) || want != "" && (!strings.HasPrefix(got, name+": ") || strings.Contains(got, value)) {
				t.Errorf("%s: problems %q, warnings %q; want %q", c.setting, s.Problems, s.Warnings, want)
			}
		}
		check(loadArgs(t, []string{"--config", writeTempFile(t, c.setting)}), c.inFile)
		check(loadEnv(t, c.setting), c.inEnvironment)
	}
}

func TestRequestForTLSWithoutACertificateIsRefused(t *testing.T) {
	const request = "HOLDFAST_TLS=true"
	for _, s := range []*Settings{loadEnv(t, request), loadArgs(t, []string{"--config", writeTempFile(t, request)})} {
		if len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "would serve plaintext") {
			t.Errorf("problems %q", s.Problems)
		}
	}
	if s := loadEnv(t, append(tlsEnv(certstest.New(t, "ca").Issue(t, certstest.Valid, "n1")), request)...); len(s.Problems)+len(s.Warnings) > 0 {
		t.Errorf("with a certificate: %q, %q", s.Problems, s.Warnings)
	}
}

func TestPathAsASecretIsRefused(t *testing.T) {
	file := writeTempFile(t, "only-for-this-test")
	for _, name := range []string{"HOLDFAST_AUTH_TOKEN", "HOLDFAST_CLUSTER_SECRET"} {
		if got := loadEnv(t, name+"="+file).Problems; len(got) == 0 || !strings.Contains(got[0], name+"_FILE") || strings.Contains(got[0], file) {
			t.Errorf("%s: %q", name, got)
		}
		if got := fmt.Sprint(loadEnv(t, name+"=/only+for/this+test").Problems); strings.Contains(got, "path") {
			t.Errorf("%s in base64: %q", name, got)
		}
	}
}

func TestConfigFileOverridesTheImagesAddresses(t *testing.T) {
	file := writeTempFile(t, "HOLDFAST_NATIVE_ADDR=127.0.0.1:7000")
	s := loadArgs(t, []string{"--config", file}, "_HOLDFAST_IMAGE=1", anonymousEnv)
	if s.NativeAddr != "127.0.0.1:7000" || s.HTTPAddr != ":7621" || len(s.Problems) > 0 {
		t.Errorf("addresses %s and %s, problems %q", s.NativeAddr, s.HTTPAddr, s.Problems)
	}
}
