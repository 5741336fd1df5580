package config

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"

	"holdfast/internal/auth"
	"holdfast/internal/daemon/certs/certstest"
)

// report returns all that --check-config prints about s.
func report(s *Settings) string {
	var b strings.Builder
	s.Print(&b)
	s.PrintProblems(&b)
	return b.String()
}

func TestFullAccessTokenIsNotALimitedOne(t *testing.T) {
	for _, c := range []struct {
		scope    string
		prefixes []string
		want     string
	}{
		{"read", nil, `limited token "viewer"`}, {"operate", []string{"a/"}, `limited token "viewer"`},
		{"operate", nil, "gives full access"}, // otherwise it would outlast its revocation
	} {
		token, entry, _ := auth.New("viewer", []string{c.scope}, c.prefixes)
		s := loadEnv(t, "HOLDFAST_TOKENS_FILE="+writeTempFile(t, entry), "HOLDFAST_AUTH_TOKEN_FILE="+writeTempFile(t, token))
		if got := report(s); len(s.Problems) != 1 || !strings.Contains(got, c.want) || len(s.Warnings) > 0 {
			t.Errorf("%+v: %q, %q", c, s.Problems, s.Warnings)
		}
	}
}

// An operator may list the hash of the single token while clients move to tokens of their own.
func TestSingleTokenMayBeListed(t *testing.T) {
	const token = "a-token-of-the-operator-s-own-choice"
	entry := fmt.Sprintf(`{"name":"all","sha256":"%x","scopes":["operate"]}`, sha256.Sum256([]byte(token)))
	if s := loadEnv(t, "HOLDFAST_TOKENS_FILE="+writeTempFile(t, entry), "HOLDFAST_AUTH_TOKEN="+token); len(s.Problems) > 0 {
		t.Error(s.Problems)
	}
}

// The tokens file may be unset, or the client's token may have been revoked.
func TestClientTokenAsFullAccessTokenIsRefused(t *testing.T) {
	token, _, _ := auth.New("viewer", []string{"read"}, nil)
	s := loadEnv(t, "HOLDFAST_AUTH_TOKEN="+token)
	if !strings.Contains(fmt.Sprint(s.Problems), "gives full access") {
		t.Errorf("at a start: %q, %q", s.Problems, s.Warnings)
	}
	if s, _ = s.Reload(); len(s.Problems) > 0 || !strings.Contains(fmt.Sprint(s.Warnings), "gives full access") {
		t.Errorf("at a reload, which may revoke other tokens: %q, %q", s.Problems, s.Warnings)
	}
}

func TestListeningBeyondLoopbackNeedsAuthentication(t *testing.T) {
	ca := certstest.New(t, "ca")
	serverTLS := tlsEnv(ca.Issue(t, certstest.Valid, "n1"))
	for _, c := range []struct {
		vars    []string
		refused bool
	}{
		{nil, true},
		{[]string{"HOLDFAST_ALLOW_ANONYMOUS=false"}, true},
		{serverTLS, true},
		{append(serverTLS, "HOLDFAST_TLS_CLIENT_CA="+ca.File), false},
		{[]string{anonymousEnv}, false},
		{[]string{"HOLDFAST_AUTH_TOKEN=correct-horse-battery"}, false},
		{[]string{"HOLDFAST_TOKENS_FILE=" + writeTempFile(t, "")}, false},
	} {
		for _, listener := range []string{"HOLDFAST_NATIVE_ADDR=:7000", "HOLDFAST_HTTP_ADDR=[::]:0", "HOLDFAST_HTTP_ADDR=192.0.2.1:7000"} {
			got := fmt.Sprint(loadEnv(t, append(c.vars, listener)...).Problems)
			namesBothWays := strings.Contains(got, "HOLDFAST_AUTH_TOKEN") && strings.Contains(got, "HOLDFAST_ALLOW_ANONYMOUS=true")
			if (got != "[]") != c.refused || namesBothWays != c.refused {
				t.Errorf("%s with %q: %s", listener, c.vars, got)
			}
		}
	}
	for _, addr := range []string{"localhost:7000", "127.0.0.9:7000", "[::1]:7000"} {
		if got := loadEnv(t, "HOLDFAST_NATIVE_ADDR="+addr).Problems; len(got) > 0 {
			t.Errorf("%s: %q", addr, got)
		}
	}
}

func TestHashOfAnEmptyTokenIsRefused(t *testing.T) {
	for _, token := range []string{"", "\n"} {
		entry := fmt.Sprintf(`{"name":"ci","scopes":["lock"],"sha256":"%x"}`, auth.HashOf([]byte(token)))
		if s := loadEnv(t, "HOLDFAST_TOKENS_FILE="+writeTempFile(t, entry)); !strings.Contains(fmt.Sprint(s.Problems), "hash of an empty token") {
			t.Errorf("%q: %q", token, s.Problems)
		}
	}
}

func TestEnvironmentOverridingACredentialWarns(t *testing.T) {
	const first, second = "the-first-secret", "the-second-secret"
	for _, c := range []struct {
		file, env string
		warns     bool
	}{
		{"HOLDFAST_AUTH_TOKEN=" + first, "HOLDFAST_AUTH_TOKEN=" + second, true},
		{"HOLDFAST_AUTH_TOKEN=" + first, "HOLDFAST_AUTH_TOKEN_FILE=" + writeTempFile(t, second), true},
		{"HOLDFAST_CLUSTER_SECRET_FILE=" + writeTempFile(t, first), "HOLDFAST_CLUSTER_SECRET=" + second, true},
		{"HOLDFAST_TOKENS_FILE=a", "HOLDFAST_TOKENS_FILE=b", true},
		{"HOLDFAST_TLS_CA=a", "HOLDFAST_TLS_CA=b", true},
		{"HOLDFAST_AUTH_TOKEN=" + first, "HOLDFAST_AUTH_TOKEN=" + first, false},
		{"HOLDFAST_MAX_KEYS=1", "HOLDFAST_AUTH_TOKEN=" + first, false},
		{"HOLDFAST_MAX_KEYS=1", "HOLDFAST_MAX_KEYS=2", false},
	} {
		s := loadArgs(t, []string{"--config", writeTempFile(t, c.file)}, c.env)
		if got := fmt.Sprint(s.Warnings); strings.Contains(got, "the environment overrides") != c.warns || strings.Contains(got, "-secret") {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestHintsForTheTokensFileNeverNameTheFullAccessToken(t *testing.T) {
	for _, name := range []string{"AUTH_TOKENS_FILE", "AUTH_TOKENS", "TOKENS", "TOKENS_PATH", "AUTH_TOKENSFILE", "READ_TOKEN", "READONLY_AUTH_TOKEN", "METRICS_TOKEN_FILE"} {
		for _, got := range []string{fmt.Sprint(loadEnv(t, "HOLDFAST_"+name+"=x").Problems), AdviceForFlag(strings.ToLower(name))} {
			if !strings.Contains(got, "HOLDFAST_TOKENS_FILE") || strings.Contains(strings.ReplaceAll(got, "HOLDFAST_"+name, ""), "HOLDFAST_AUTH_TOKEN") {
				t.Errorf("%s: %s", name, got)
			}
		}
	}
}

func TestFileOfAnotherKindIsNamed(t *testing.T) {
	_, entry, _ := auth.New("ci", []string{"lock"}, nil)
	token := "3f9c2a7e5b1d48c6a0e4f7b29d8c5a13"
	pair := certstest.New(t, "ca").Issue(t, certstest.Valid, "n1")
	files := map[string]string{
		"a tokens file": writeTempFile(t, entry+"\n"), "a single token or secret": writeTempFile(t, token+"\n"),
		"a configuration file": writeTempFile(t, "# node\nHOLDFAST_NODE=n1\n"), "a certificate": pair.Cert, "a private key": pair.Key,
	}
	for flag, wanted := range map[string]string{
		"config": "a configuration file", "tokens-file": "a tokens file",
		"auth-token-file": "a single token or secret", "cluster-secret-file": "a single token or secret",
		"tls-cert": "a certificate", "tls-ca": "a certificate", "tls-client-ca": "a certificate", "tls-key": "a private key",
	} {
		for kind, file := range files {
			s := loadArgs(t, []string{"--tls-cert", pair.Cert, "--tls-key", pair.Key, "--" + flag, file})
			if got := fmt.Sprint(s.Problems); kind != wanted && !strings.Contains(got, "looks like "+kind) || kind == wanted && strings.Contains(got, "looks like") {
				t.Errorf("%s as --%s: %s", kind, flag, got)
			}
		}
	}
	// Such a line works as a token if the clients read the same file.
	s := loadEnv(t, "HOLDFAST_AUTH_TOKEN_FILE="+writeTempFile(t, "HOLDFAST_AUTH_TOKEN=correct-horse"))
	if len(s.Problems) > 0 || !strings.Contains(fmt.Sprint(s.Warnings), "looks like a configuration file") {
		t.Errorf("%q, %q", s.Problems, s.Warnings)
	}
}

func TestMisplacedSecretsAreNotPrinted(t *testing.T) {
	vars := []string{"HOLDFAST_PEERS=a=http://s3cret:s3cret,s3cret@a:7621", "HOLDFAST_TLS_KEY=" + os.DevNull + "/s3cret"}
	for _, name := range []string{"AUTH_TOKEN_FILE", "CLUSTER_SECRET_FILE", "TOKENS_FILE", "TLS_KEY"} {
		vars = append(vars, "HOLDFAST_"+name+"=s3cret", "HOLDFAST_"+name+"=s3cret/base64+", "HOLDFAST_"+name+"="+strings.Repeat("s3cret", 100))
	}
	for _, name := range []string{"NATIVE_ADDR", "HTTP_ADDR", "ADVERTISE_NATIVE", "ADVERTISE_HTTP", "TRUSTED_ORIGINS", "TRUSTED_PROXIES", "ALLOWED_HOSTS", "BASE_PATH"} {
		vars = append(vars, "HOLDFAST_"+name+"=https://me:s3cret@n1:7621")
	}
	for _, v := range vars {
		if s := loadEnv(t, v); len(s.Problems) == 0 || strings.Contains(report(s), "s3cret") {
			t.Errorf("%.60s: %.200q", v, s.Problems)
		}
	}
}
