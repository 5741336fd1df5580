//go:build linux

package cluster

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"
)

// exampleClient is one running copy of an example that takes a lock.
type exampleClient interface {
	// claim reports whether the client acts as the holder, and its token if that is visible (else 0).
	claim() (token uint64, holds bool)
	finish() // ends its work normally
	cancel() // as a user who gives up
	suspend()
	resume()
	// exitCode returns false while the client runs.
	exitCode() (code int, exited bool)
}

// example is a kind of client. All its copies compete for one key.
type example struct {
	name, key string
	extends   bool // whether it extends its lease
	start     func(g *gateway, key string) exampleClient
}

var (
	lockScript = example{"lock.sh", "a+b & 100%", true, func(g *gateway, key string) exampleClient {
		return startScript(g, repoRoot+"/examples/curl/lock.sh", key, "sh", "-c", scriptWork)
	}}
	longWaitRecipe = example{"the recipe", "c+d & 100%", false, func(g *gateway, key string) exampleClient {
		return startScript(g, "bash", "-c", recipeFromDocs(g, key))
	}}
	browserPage = example{"the page", "price-list", true, openExamplePage}
	cliJob      = example{"holdfast run", "job", true, func(g *gateway, key string) exampleClient {
		return startScript(g, harness.Holdfast.Path(), "--addr", g.url, "run", key, "--", "sh", "-c", scriptWork)
	}}
)

// scriptWork prints its token and process ID, and runs until its input ends. It does so in a child
// process, which a client must stop too.
const scriptWork = `sh -c 'echo "working $HOLDFAST_FENCING_TOKEN $$" >&2; exec cat'; true`

// recipeFromDocs returns the long-wait recipe with the test's key, address and work.
func recipeFromDocs(g *gateway, key string) string {
	recipe := regexp.MustCompile("(?s)```bash\n#!/usr/bin/env bash\n(key=report\n.*?)```").FindStringSubmatch(readRepoFile(g.t, "docs/reference/http-api.md"))
	if recipe == nil {
		g.t.Fatal("docs/reference/http-api.md has no long-wait recipe")
	}
	return replaceEach(g.t, recipe[1], map[string]string{
		"key=report":                   "key='" + key + "'",
		"lease=60":                     "lease=" + g.lease,
		"localhost:7621":               g.url,
		`echo "working with token $T"`: "HOLDFAST_FENCING_TOKEN=$T " + scriptWork,
	})
}

// scriptClient is a process that runs scriptWork under a lock. Like a job of an interactive shell,
// it has its own process group.
type scriptClient struct {
	*harness.Process
	stdin io.Closer
}

func startScript(g *gateway, command ...string) *scriptClient {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOLDFAST_URL=" + g.url, "LEASE=" + g.lease}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		g.t.Fatal(err)
	}
	c := &scriptClient{harness.Start(g.t, cmd), stdin}
	g.t.Cleanup(func() {
		c.finish()
		c.signalGroup(syscall.SIGKILL)
	})
	return c
}

func (c *scriptClient) claim() (token uint64, holds bool) {
	for _, l := range c.Log.LinesSince(0, func(l harness.Line) bool { return strings.HasPrefix(l.Text, "working ") }) {
		var pid int
		fmt.Sscanf(l.Text, "working %d %d", &token, &pid)
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		holds = err == nil && !strings.Contains(string(stat), ") Z ")
	}
	return token, holds
}

func (c *scriptClient) finish()  { c.stdin.Close() }
func (c *scriptClient) cancel()  { c.signalGroup(syscall.SIGTERM) }
func (c *scriptClient) suspend() { c.signalGroup(syscall.SIGSTOP) }
func (c *scriptClient) resume()  { c.signalGroup(syscall.SIGCONT) }

func (c *scriptClient) signalGroup(sig syscall.Signal) {
	if _, exited := c.exitCode(); !exited {
		syscall.Kill(-c.Cmd.Process.Pid, sig)
	}
}

func (c *scriptClient) exitCode() (int, bool) {
	if c.Running() {
		return 0, false
	}
	return c.Cmd.ProcessState.ExitCode(), true
}

// pageClient is a tab that shows examples/browser/index.html.
type pageClient struct {
	g    *gateway
	tab  *browsertest.Tab
	left bool
}

func openExamplePage(g *gateway, _ string) exampleClient {
	tab := g.idleTab
	if g.idleTab = nil; tab == nil {
		tab = browsertest.Open(g.t, g.pages)
		g.t.Cleanup(func() {
			tab.IgnoreErrors("/favicon.ico")
			tab.IgnoreErrors("/locks/v1/") // the console reports every failed connection and request
		})
	}
	tab.Run(chromedp.Navigate(g.pages + "/?server=ws" + strings.TrimPrefix(g.url, "http")))
	return &pageClient{g: g, tab: tab}
}

func (c *pageClient) claim() (uint64, bool) {
	return 0, !c.left && browsertest.Eval[bool](c.tab,
		`!document.querySelector("textarea").disabled || document.querySelector("#state").textContent === "you are editing"`)
}

func (c *pageClient) finish() {
	c.tab.Run(chromedp.Navigate("about:blank"))
	c.left, c.g.idleTab = true, c.tab
}

func (c *pageClient) cancel()               { c.finish() }
func (c *pageClient) suspend()              { c.tab.Run(browsertest.Freeze()) }
func (c *pageClient) resume()               { c.tab.Run(browsertest.Resume()) }
func (c *pageClient) exitCode() (int, bool) { return 0, c.left }

const repoRoot = "../../../.."

func readRepoFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repoRoot, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// replaceEach applies the replacements, and fails the test if one does not match.
func replaceEach(t *testing.T, text string, replacements map[string]string) string {
	t.Helper()
	var pairs []string
	for from, to := range replacements {
		if !strings.Contains(text, from) {
			t.Fatalf("no %q in:\n%s", from, text)
		}
		pairs = append(pairs, from, to)
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
