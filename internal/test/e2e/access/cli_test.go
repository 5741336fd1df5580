package access

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// runCLI runs the CLI with only the given environment, and returns its output. It must succeed.
func runCLI(t *testing.T, env []string, args ...string) string {
	t.Helper()
	cmd := exec.Command(harness.Holdfast.Path(), args...)
	cmd.Env = append(env, "PATH="+os.Getenv("PATH"))
	p := harness.Start(t, cmd)
	if code := p.Wait(); code != 0 {
		t.Fatalf("%q exited with %d", args, code)
	}
	return p.Log.Text()
}

// Extra headers go only to the URL that the user gave, not to a port or a node that the CLI finds.
// And an https URL alone keeps the auth token from travelling in plaintext to either.
func TestSecretsAtFoundAddresses(t *testing.T) {
	t.Parallel()
	cas, c := newAuthorities(t), startFrontedCluster(t)
	pair := cas.issue(t, noDefect, "127.0.0.1")
	env := []string{"SSL_CERT_FILE=" + cas.trusted.File, "HOLDFAST_AUTH_TOKEN=" + clientToken, "HOLDFAST_HEADERS=X-Login: ingress-secret"}
	for _, test := range []struct {
		command               string // the given address follows
		given, found, foundAt string
	}{
		{"ls --http=https://", c.standby.HTTPAddr, c.active.HTTPAddr, c.activeHTTP},
		{"status --http=https://", c.standby.HTTPAddr, c.active.HTTPAddr, c.activeHTTP},
		{"acquire k --lease=30s --http=https://", c.active.HTTPAddr, c.active.NativeAddr, c.activeNative},
		{"ls --tls --addr=", c.active.NativeAddr, c.active.HTTPAddr, c.activeHTTP},
	} {
		t.Run(test.command, func(t *testing.T) {
			given, found := c.startAdvertisedFront(t, test.given, pair), startFront(t, test.foundAt, pair, dialPlain(test.found))
			runCLI(t, env, strings.Fields(test.command+given.addr)...)
			given.expectSecrets(t, clientToken)
			found.expectSecrets(t, clientToken)
			if given.hasReceived("ingress-secret") != strings.Contains(test.command, "https") || found.hasReceived("ingress-secret") {
				t.Errorf("the given address got\n%s\nand the found one\n%s", &given.plain, &found.plain)
			}
		})
	}
}

// A job gets the client's credentials only with --pass-credentials, and a node's secrets never.
func TestSecretsInAJob(t *testing.T) {
	t.Parallel()
	n := harness.StartServer(t, harness.Holdfastd, "HOLDFAST_AUTH_TOKEN="+clientToken)
	tokenFile, headersFile := writeFile(t, clientToken), writeFile(t, "X-Login: x")
	ofNodes := []string{"HOLDFAST_CLUSTER_SECRET=" + clusterSecret, "HOLDFAST_CLUSTER_SECRET_FILE=/secret", "HOLDFAST_TOKENS_FILE=/tokens"}
	asVariables := []string{"HOLDFAST_AUTH_TOKEN=" + clientToken, "HOLDFAST_HEADERS=X-Login: x", "HOLDFAST_PROXY=http://user:password@" + harness.ReserveAddr(t)}
	asFiles := []string{"HOLDFAST_AUTH_TOKEN_FILE=" + tokenFile, "HOLDFAST_HEADERS_FILE=" + headersFile}
	for _, c := range []struct{ env, flags, passed []string }{
		{asVariables, nil, asVariables},
		{asFiles, nil, asFiles},
		{asVariables[:1], []string{"--auth-token-file=" + tokenFile}, asFiles[:1]},
	} {
		for _, pass := range []bool{false, true} {
			args := slices.Concat([]string{"run", "k", "--addr=" + n.NativeAddr, fmt.Sprint("--pass-credentials=", pass)}, c.flags, []string{"--", "env"})
			job := runCLI(t, slices.Concat(c.env, ofNodes), args...)
			for _, entry := range slices.Concat(asVariables, asFiles, ofNodes) {
				_, value, _ := strings.Cut(entry, "=")
				if strings.Contains(job, "="+value+"\n") != (pass && slices.Contains(c.passed, entry)) {
					t.Errorf("%q, %s: the job has\n%s", args, entry, job)
				}
			}
		}
	}
}

// A new token is printed, and its file has only the hash and is private.
func TestNewTokensFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	token := regexp.MustCompile(`(?m)^holdfast_\S+$`).FindString(runCLI(t, nil, "token", "ci", "--scope=lock", "--file="+path))
	text, err := os.ReadFile(path)
	check(t, err)
	info, err := os.Stat(path)
	check(t, err)
	if want := fmt.Sprintf(`{"name":"ci","scopes":["lock"],"sha256":"%x"}`+"\n", sha256.Sum256([]byte(token))); string(text) != want || info.Mode() != 0o600 {
		t.Errorf("the file has the mode %v and the text %s", info.Mode(), text)
	}
}
