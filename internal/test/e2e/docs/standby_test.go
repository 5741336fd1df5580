//go:build linux

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

var (
	localCurlPattern       = regexp.MustCompile(`curl [^\n]*[ '"](http://)?localhost:7621`)
	inlineCurlPattern      = regexp.MustCompile("`(curl [^`\n]*localhost:7621[^`\n]*)`")
	tokenAssignmentPattern = regexp.MustCompile(`(?m)^(?:if )?\w+=\$\(curl .*/v1/acquire\?key=([\w/-]+).*`)
	refusalBranchPattern   = regexp.MustCompile(`(\nelse\n.*)?\nfi\n`)
	waitParamPattern       = regexp.MustCompile(`wait=\d+`)
)

// standbyPrelude wraps curl so that an unfollowed redirect fails the script. curl itself exits with
// 0 in that case, even with -f.
const standbyPrelude = `
curl() {
    command curl -D /root/headers "$@" || return
    if grep ^HTTP/ /root/headers | tail -1 | grep -q ' 3'; then echo "not followed: curl $*" >&2; touch /root/redirected; fi
}
trap '[[ ! -e /root/redirected ]] || exit 1' EXIT
curl -fsS --retry 20 --retry-delay 1 localhost:7621/standby
`

// standbyScript returns a page's curl recipes as a script. Each recipe that stores a token is first
// run while another client holds the key, and must then skip its work without ending the shell.
func standbyScript(t *testing.T, page string) string {
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var s strings.Builder
	for _, m := range tokenAssignmentPattern.FindAllStringSubmatch(string(text), -1) {
		fmt.Fprintf(&s, "held=$(curl -fsSL -H 'Accept: text/plain' -d key=%s -d lease=60 localhost:7621/v1/acquire)\n", m[1])
		refused := waitParamPattern.ReplaceAllString(m[0], "wait=0.1") + "\necho worked without the lock\nfi\necho skipped"
		fmt.Fprintf(&s, "[[ $(sh -c %s) == skipped ]] || exit 1\n", shellQuote(refused))
		fmt.Fprintf(&s, "curl -fsSL -d key=%s -d token=$held localhost:7621/v1/release\n", m[1])
	}
	for _, b := range codeBlocks(t, page) {
		if (b.language == "sh" || b.language == "bash") && localCurlPattern.MatchString(b.text) {
			s.WriteString(refusalBranchPattern.ReplaceAllString(b.commands(), "\nelse exit 1; fi\n")) // the key is free now
		}
	}
	for _, m := range inlineCurlPattern.FindAllStringSubmatch(string(text), -1) {
		s.WriteString(m[1] + "\n")
	}
	return s.String()
}

// The curl recipes must work against a standby, because any node may be one when a script runs.
func TestRecipesAtStandby(t *testing.T) {
	t.Parallel()
	harness.NeedRoot(t, "network namespaces")
	scripts := map[string]string{}
	for _, page := range testedPages(t) {
		if s := standbyScript(t, page); s != "" {
			scripts[filepath.Base(page)] = s
		}
	}
	if scripts["http-api.md"] == "" {
		t.Fatal("found no recipe in http-api.md")
	}
	example, err := os.ReadFile(repoRoot + "/examples/curl/lock.sh")
	if err != nil {
		t.Fatal(err)
	}
	scripts["lock.sh"] = "set -- job printenv HOLDFAST_FENCING_TOKEN\n" + string(example)
	for name, s := range scripts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runInSandbox(t, strings.ReplaceAll(standbyPrelude+s, "localhost:7621", "10.0.0.3:7621"))
		})
	}
}
