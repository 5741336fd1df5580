package daemon

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"holdfast/internal/auth"
	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/daemon/config"
	"holdfast/internal/daemon/logging"
	"holdfast/internal/node"
	"holdfast/internal/test/testenv"
)

func digestOf(t *testing.T, settings []string) (digest node.AuthDigest) {
	t.Run("", func(t *testing.T) { // which restores the environment
		testenv.Set(t, append(settings, "HOLDFAST_NATIVE_ADDR=127.0.0.1:0", "HOLDFAST_HTTP_ADDR=127.0.0.1:0")...)
		s := config.Load(config.Sources{})
		d, err := New(s, logging.New(io.Discard, "text", "n1"), "test", Host{})
		if err != nil || len(s.Problems) > 0 {
			t.Fatal(err, s.Problems)
		}
		defer d.closeAll()
		digest = authDigests(d.accessRules(), []string{"a-secret"})[0]
	})
	return digest
}

// The settings within a group admit the same clients, and those of different groups do not.
func TestAuthDigestCoversWhoMayConnect(t *testing.T) {
	file := func(text string) string {
		name := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	line := func(name, secret, rights string) string {
		return fmt.Sprintf(`{"name":%q,%s,"sha256":"%x"}`+"\n", name, rights, auth.HashOf([]byte(secret)))
	}
	tokens := func(text string) []string { return []string{"HOLDFAST_TOKENS_FILE=" + file(text)} }
	const lock = `"scopes":["lock"]`
	ann, bob := line("ann", "a", lock), line("bob", "b", lock)
	ca, otherCA := certstest.New(t, "ca"), certstest.New(t, "other")
	withTLS := func(name string, clientCAs ...string) []string {
		pair := ca.Issue(t, certstest.Valid, name)
		settings := []string{"HOLDFAST_TLS_CERT=" + pair.Cert, "HOLDFAST_TLS_KEY=" + pair.Key}
		var bundle []byte
		for _, name := range clientCAs {
			text, _ := os.ReadFile(name)
			bundle = append(bundle, text...)
		}
		if bundle != nil {
			settings = append(settings, "HOLDFAST_TLS_CLIENT_CA="+file(string(bundle)))
		}
		return settings
	}
	const single = "HOLDFAST_AUTH_TOKEN=the-single-token"
	groups := [][][]string{
		{nil, {"HOLDFAST_MAX_KEYS=5"}, {"HOLDFAST_OWNER_ONLY=false"}, {"HOLDFAST_ALLOWED_HOSTS=n1.example"}},
		{tokens(""), tokens("# nobody\n")},
		{{single}, {"HOLDFAST_AUTH_TOKEN_FILE=" + file("the-single-token\n")}},
		{{"HOLDFAST_AUTH_TOKEN=another-single-token"}},
		{append(tokens(ann), "HOLDFAST_OWNER_ONLY=false")},
		{append(tokens(ann), single, "HOLDFAST_OWNER_ONLY=false")},
		{tokens(ann), append(tokens(ann), "HOLDFAST_OWNER_ONLY=true")},
		{tokens(ann + bob), tokens(bob + "\n" + ann)},
		{tokens(line("anne", "a", lock))},
		{tokens(line("ann", "b", lock))},
		{tokens(line("ann", "a", `"scopes":["lock","read"]`)), tokens(line("ann", "a", `"scopes":["read","lock"]`))},
		{
			append(tokens(line("ann", "a", lock+`,"prefixes":["x","y"]`)), "HOLDFAST_OWNER_ONLY=false"),
			append(tokens(line("ann", "a", lock+`,"prefixes":["y","x","y"]`)), "HOLDFAST_OWNER_ONLY=false"),
		},
		{tokens(line("ann", "a", lock+`,"prefixes":["x y"]`))},
		{{"HOLDFAST_MAX_LEASE=1h"}, {"HOLDFAST_MAX_LEASE=3600"}},
		{{"HOLDFAST_TRUSTED_ORIGINS=https://a.example"}},
		{withTLS("n1"), withTLS("n2")},
		{withTLS("n1", ca.File)},
		{withTLS("n1", ca.File, otherCA.File), withTLS("n2", otherCA.File, ca.File)},
	}
	var seen []node.AuthDigest
	for i, group := range groups {
		digest := digestOf(t, group[0])
		if j := slices.Index(seen, digest); j >= 0 {
			t.Errorf("group %d has the digest of group %d", i, j)
		}
		seen = append(seen, digest)
		for _, settings := range group[1:] {
			if digestOf(t, settings) != digest {
				t.Errorf("group %d: %v has another digest than %v", i, settings, group[0])
			}
		}
	}
	// Nodes of other releases compare their digests with these.
	const pinned = "[881e8a750a680609 7b44da77075c8efe 727bf5c033f6b4c4 271edf51a6a22e2a 9ee37638fff321c3 2552912087bb9624 2471767ddc003b49]"
	if got := fmt.Sprintf("%x", []uint64{seen[0].Sum, seen[6].Sum, seen[11].Sum, seen[13].Sum, seen[14].Sum, seen[15].Sum, seen[0].KeyID}); got != pinned {
		t.Errorf("the digests have changed: %s", got)
	}
}

func TestAuthDigestDependsOnTheClusterSecret(t *testing.T) {
	d := authDigests([]string{"no auth"}, []string{"one", "two"})
	if len(d) != 2 || d[0].KeyID == d[1].KeyID || d[0].Sum == d[1].Sum {
		t.Errorf("got %x", d)
	}
}
