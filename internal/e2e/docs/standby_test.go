//go:build linux

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	localCurl  = regexp.MustCompile(`curl [^\n]*[ '"](http://)?localhost:7621`)
	inlineCurl = regexp.MustCompile("`(curl [^`\n]*localhost:7621[^`\n]*)`")
	tokenLine  = regexp.MustCompile(`(?m)^\w+=\$\(curl .*/v1/acquire\?key=([\w/-]+).*`)
	waitField  = regexp.MustCompile(`wait=\d+`)
)

// standbyPrelude makes a curl that stops at a redirect end the script: curl itself exits 0 there, even with -f.
const standbyPrelude = `
curl() {
    command curl -D /root/headers "$@" || return
    if grep ^HTTP/ /root/headers | tail -1 | grep -q ' 3'; then echo "not followed: curl $*" >&2; touch /root/redirected; fi
}
trap '[[ ! -e /root/redirected ]] || exit 1' EXIT
curl -fsS --retry 20 --retry-delay 1 localhost:7621/standby
`

// standbyScript has the curl recipes of a page. A recipe that stores a token first runs while another client holds
// the key, and must then stop its script.
func standbyScript(t *testing.T, page string) string {
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var s strings.Builder
	for _, m := range tokenLine.FindAllStringSubmatch(string(text), -1) {
		fmt.Fprintf(&s, "held=$(curl -fsSL -H 'Accept: text/plain' -d key=%s localhost:7621/v1/acquire)\n", m[1])
		fmt.Fprintf(&s, "if sh -c %s; then exit 1; fi\n", quote(waitField.ReplaceAllString(m[0], "wait=0.1")+"\necho continued without the lock"))
		fmt.Fprintf(&s, "curl -fsSL -d key=%s -d token=$held localhost:7621/v1/release\n", m[1])
	}
	for _, b := range blocks(t, page) {
		if (b.language == "sh" || b.language == "bash") && localCurl.MatchString(b.text) {
			s.WriteString(b.text)
		}
	}
	for _, m := range inlineCurl.FindAllStringSubmatch(string(text), -1) {
		s.WriteString(m[1] + "\n")
	}
	return s.String()
}

// Any node may be a standby by the time a script runs.
func TestRecipesAtStandby(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	programs := buildPrograms(t)
	scripts := map[string]string{}
	for _, page := range pages(t) {
		if s := standbyScript(t, page); s != "" {
			scripts[filepath.Base(page)] = s
		}
	}
	if scripts["http-api.md"] == "" {
		t.Fatal("found no recipe in http-api.md")
	}
	example, err := os.ReadFile(root + "/examples/curl/lock.sh")
	if err != nil {
		t.Fatal(err)
	}
	scripts["lock.sh"] = "set -- job printenv HOLDFAST_FENCING_TOKEN\n" + string(example)
	for name, s := range scripts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runInWorld(t, programs, strings.ReplaceAll(standbyPrelude+s, "localhost:7621", "10.0.0.3:7621"))
		})
	}
}
