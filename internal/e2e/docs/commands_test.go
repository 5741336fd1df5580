//go:build linux

package docs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// patience is for a whole page. The slowest takes a few seconds.
const patience = 2 * time.Minute

// elsewhere are blocks that this test can't run, by their first line, and what
// runs them.
var elsewhere = map[string]string{
	"make run        # builds, and starts a node: TCP on 127.0.0.1:7620, HTTP on 127.0.0.1:7621":   "the nodes of this test",
	"make run        # a node to try things with":                                                  "the nodes of this test",
	"make cluster    # three nodes on this machine, after make run was stopped; Ctrl-C stops them": "internal/e2e/cluster",
	"holdfast conformance -- python3 driver.py":                                                    "the clients' own tests",
	"holdfast --tls-ca ca.crt --tls-cert ann.crt --tls-key ann.key --addr localhost:7620 ping":     "cmd/server, with the certificates of that page",
	"HOLDFAST_NATIVE_ADDR=127.0.0.1:0 HOLDFAST_HTTP_ADDR=127.0.0.1:0 holdfastd":                    "every test of cmd/server",
	"make demo":    "deploy/check, TestDemo",
	"make image":   "deploy/check, TestImageWithoutConfiguration",
	"make install": "deploy/check, TestInstall and TestSystemdUnit",
	"install -d -o holdfast -g holdfast -m 700 /var/lib/holdfast": "deploy/check, TestInstall/systemd",
	"systemctl stop holdfastd && rm -f /var/lib/holdfast/journal": "deploy/check, TestInstall/systemd",
	"docker compose -f deploy/docker-compose.yml up -d --build":   "deploy/check, TestComposeNeedsNoEnvironment",
	"kubectl create secret generic holdfast \\":                   "deploy/check, TestManifestsRun",
}

// block is one code block of a page.
type block struct {
	line     int
	language string
	text     string
}

// command begins a line that a reader would type.
var command = regexp.MustCompile(`(?m)^(\$ )?(bin/)?(holdfast|holdfastd|curl|make|docker|docker-compose|kubectl|systemctl|openssl|go) `)

// indented begins a code block without fences.
var indented = regexp.MustCompile(`\n\n {4,}(\$ )?[a-z]+ `)

// blocks returns a page's code blocks. One that is merely indented is an error:
// it has no language to tell what is to be done with it.
func blocks(t *testing.T, page string) (found []block) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if m := indented.FindString(fence.ReplaceAllString(string(text), "")); m != "" {
		t.Errorf("%s: put the block that begins with %q between fences", page, strings.TrimSpace(m))
	}
	for _, m := range fence.FindAllSubmatchIndex(text, -1) {
		found = append(found, block{
			line:     1 + strings.Count(string(text[:m[0]]), "\n"),
			language: string(text[m[4]:m[5]]),
			text:     string(text[m[6]:m[7]]),
		})
	}
	return found
}

// pages are those whose commands are tried.
func pages(t *testing.T) []string {
	t.Helper()
	found, err := filepath.Glob(root + "/docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	return append(found, root+"/README.md", root+"/CONTRIBUTING.md")
}

// TestElsewhere: each of elsewhere still begins a block of some page.
func TestElsewhere(t *testing.T) {
	begins := map[string]bool{}
	for _, page := range pages(t) {
		for _, b := range blocks(t, page) {
			first, _, _ := strings.Cut(b.text, "\n")
			begins[first] = true
		}
	}
	for first := range elsewhere {
		if !begins[first] {
			t.Errorf("no page has a block that begins with %q: take it out", first)
		}
	}
}

// script is what a reader of the page would type, in order.
func script(t *testing.T, page string) string {
	t.Helper()
	var s strings.Builder
	for _, b := range blocks(t, page) {
		first, _, _ := strings.Cut(b.text, "\n")
		switch {
		case elsewhere[first] != "":
			continue
		case b.language == "sh" || b.language == "bash":
			fmt.Fprintf(&s, "echo '--- line %d' >&2\n%s", b.line, b.text)
		case b.language == "console":
			for line := range strings.Lines(b.text) {
				if typed, ok := strings.CutPrefix(line, "$ "); ok {
					fmt.Fprintf(&s, "echo '--- line %d' >&2\nsession %s\n", b.line, quote(strings.TrimSpace(typed)))
				}
			}
		case command.MatchString(b.text):
			t.Errorf("%s:%d: a command in a block of language %q: make it sh, or console for what is seen at a terminal", page, b.line, b.language)
		}
	}
	return s.String()
}

// quote makes text one word of a shell.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

func TestDocs(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("a machine of its own for each page needs root")
	}
	programs := buildPrograms(t)
	for _, page := range pages(t) {
		commands := script(t, page)
		if commands == "" {
			continue
		}
		t.Run(filepath.Base(page), func(t *testing.T) {
			t.Parallel()
			runInWorld(t, programs, commands)
		})
	}
}

// buildPrograms returns a directory with the server and the CLI.
func buildPrograms(t *testing.T) string {
	programs := t.TempDir()
	for name, pkg := range map[string]string{"holdfast": "cmd/holdfast", "holdfastd": "cmd/server"} {
		if out, err := exec.Command("go", "build", "-buildvcs=false", "-o", filepath.Join(programs, name), root+"/"+pkg).CombinedOutput(); err != nil {
			t.Fatalf("build %s: %v\n%s", name, err, out)
		}
	}
	return programs
}

// runInWorld runs shell commands beside the nodes of testdata/world.sh.
func runInWorld(t *testing.T, programs, commands string) {
	world, err := filepath.Abs("testdata/world.sh")
	if err != nil {
		t.Fatal(err)
	}
	typed := filepath.Join(t.TempDir(), "page.sh")
	if err := os.WriteFile(typed, []byte(commands), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	// With its first process, everything in the namespace ends.
	cmd := exec.CommandContext(ctx, "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		world, programs, typed)
	out, err := cmd.CombinedOutput()
	if err != nil || strings.Contains(string(out), `"status":4`) || strings.Contains(string(out), `"status":5`) {
		t.Errorf("%v, after\n%s", err, out)
	}
}
