package ui_test

import (
	"html"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/test/harness"
	"holdfast/internal/web"
)

// A new user pastes the page's curl line, and sees that lock and the next without a click.
func TestFirstLockAppears(t *testing.T) {
	t.Parallel()
	harness.Need(t, "curl")
	s := newFixture(t, nil)
	b := openTab(t, s)
	for _, page := range []struct{ name, path string }{{"overview", "/"}, {"keys", "/ui/locks"}} {
		b.Visit(page.path)
		b.MustShow("Take your first lock")
		b.checkAccessibility(page.name)
		for name, width := range map[string]int64{"": 1280, "-phone": 390} {
			b.Run(chromedp.EmulateViewport(width, 860))
			if wide := evalJS[int64](b, "document.documentElement.scrollWidth"); wide > width {
				t.Errorf("%s is %d pixels wide", page.name, wide)
			}
			b.saveScreenshot("unused-" + page.name + name)
		}
	}
	shell := exec.Command("sh", "-c", evalJS[string](b, "document.getElementById('first-curl').innerText"))
	shell.Env = append(shell.Environ(), "no_proxy=*")
	if out, err := shell.CombinedOutput(); err != nil || !strings.Contains(string(out), `"granted"`) {
		t.Fatalf("%v: %v: %s", shell.Args, err, out)
	}
	b.WaitUntil(jsKeys + ` === "first-lock" && !document.getElementById("first-step")`)
	s.hold("another", time.Hour)
	b.WaitUntil(jsKeys + ` === "another first-lock"`)
}

func TestFirstStepDoesNotReturn(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	s.hold("k", time.Hour)
	s.holderSession.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("k"), Token: s.tokensByKey["k"]}})
	for _, path := range []string{"/", "/ui/locks"} {
		if strings.Contains(s.textOf(t, path), "first lock") {
			t.Errorf("%s has the hint after a lock was taken and released", path)
		}
	}
	if _, help := doRequest(t, s, "GET", "/ui/help", nil); !strings.Contains(help, `href="/v1/openapi.json"`) {
		t.Error("Help does not link to the OpenAPI description")
	}
}

// With auth on, the node accepts any Host header.
func TestFirstStepCommands(t *testing.T) {
	t.Parallel()
	s := newFixture(t, func(c *web.Config) {
		c.Auth = auth.NewGuard([]auth.Token{{Name: "ann", Hash: auth.HashOf([]byte("s3cret")), Scope: auth.Operate}})
		c.BasePath = "/locks"
	})
	const advertised = "http://10.0.0.1:7621"
	for _, c := range []struct{ host, proto, want string }{
		{"n1.example:8080", "", "http://n1.example:8080"}, {"[::1]:7621", "", "http://[::1]:7621"}, {"locks.example", "https", "https://locks.example"},
		{"a';id;'", "", advertised}, {"$(id)", "", advertised}, {"a:1@b", "", advertised}, {"", "", advertised},
	} {
		r, w := httptest.NewRequest("GET", "/locks/", nil), httptest.NewRecorder()
		r.Host = c.host
		r.Header.Set("X-Holdfast-Auth", "s3cret")
		r.Header.Set("X-Forwarded-Proto", c.proto)
		s.handler.ServeHTTP(w, r)
		var got string
		for _, match := range regexp.MustCompile(`<code id="first-\w+">([^<]*)`).FindAllStringSubmatch(w.Body.String(), -1) {
			got += html.UnescapeString(match[1]) + "\n"
		}
		want := "curl -L -H 'X-Holdfast-Auth: YOUR_AUTH_TOKEN' -X POST '" + c.want + "/locks/v1/acquire?key=first-lock&owner=me&lease=60&wait=5'\n" +
			"HOLDFAST_AUTH_TOKEN=YOUR_AUTH_TOKEN holdfast run first-job --addr '" + c.want + "/locks' -- sleep 30\n"
		if got != want {
			t.Errorf("Host %q: got\n%swant\n%s", c.host, got, want)
		}
	}
}

func TestFirstStepOfAStandbyNamesTheActiveNode(t *testing.T) {
	t.Parallel()
	s := newFixture(t, func(c *web.Config) { asStandby(c); c.UI.ActiveURL = otherNodeURL })
	if text := html.UnescapeString(s.textOf(t, "/")); !strings.Contains(text, "--addr 'http://10.0.0.2:7621'") {
		t.Error(text)
	}
}

func TestFirstStepRespectsTheMaximumLease(t *testing.T) {
	t.Parallel()
	table := locks.DefaultConfig()
	table.MaxLease = 45 * time.Second
	n, err := node.New(node.Config{Name: "n1", Table: table})
	if err != nil {
		t.Fatal(err)
	}
	go n.Run(t.Context())
	s := newFixture(t, func(c *web.Config) { c.Node = n })
	if text := html.UnescapeString(s.textOf(t, "/")); !strings.Contains(text, "&lease=45&") {
		t.Error(text)
	}
}
