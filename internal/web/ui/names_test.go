package ui_test

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"holdfast/internal/locks"
)

// jsClippedNames evaluates to the keys and labels of which a part is cut off.
const jsClippedNames = `[...document.querySelectorAll("main a .theirs")].filter((name) => name.checkVisibility()).filter((name) =>
	[name, name.closest(".label") ?? name].some((e) => e.scrollHeight > e.clientHeight + 4 || e.scrollWidth > e.clientWidth + 1)).map((name) => name.textContent)`

// Pod names and URLs differ only at their ends, so no page may cut those off.
func TestLongNamesAreShownInFull(t *testing.T) {
	t.Parallel()
	const pod, site = "ml-training-worker-7d9f8b6c5d-", "https://storage.eu-central-1.example.com/training-data/checkpoints/"
	s := newFixture(t, nil)
	for i, suffix := range []string{"x7k2p", "m4q9z", "b8r5t", "c2v6n"} {
		s.acquireAs(pod+suffix+"/python3:1", "gpu", 3, 0)
		s.acquireAs(pod+suffix+"/python3:1", fmt.Sprint(site, pod, i/2, "/", suffix), 1, 0)
	}
	b := openTab(t, s)
	for name, path := range map[string]string{"overview": "/", "keys": "/ui/locks?prefix=https:", "key": "/ui/lock?key=gpu", "owner": "/ui/owner?name=" + pod + "c2v6n/python3:1"} {
		b.Visit(path)
		b.MustShow("c2v6n")
		for _, width := range layoutWidths {
			b.Run(chromedp.EmulateViewport(width, 860))
			if clipped := evalJS[[]string](b, jsClippedNames); len(clipped) > 0 {
				t.Errorf("%s at %d px cuts off %q", name, width, clipped)
			}
			if targets := evalJS[[]string](b, jsCrowdedTargets); len(targets) > 0 {
				t.Errorf("%s at %d px: too small to tap: %q", name, width, targets)
			}
			b.saveScreenshot(fmt.Sprint("long-names-", name, "-", width))
		}
	}
}

var (
	folderCard = regexp.MustCompile(`<li data-id="([^"]*)"`)
	keyRow     = regexp.MustCompile(`<tr data-id="/ui/lock\?key=([^"]*)"`)
)

// browse returns the keys that a page lists, and the URLs of its folders.
func (s *fixture) browse(t *testing.T, path string) (keys, folders []string) {
	t.Helper()
	_, body := doRequest(t, s, "GET", path, nil)
	for _, match := range keyRow.FindAllStringSubmatch(body, -1) {
		key, _ := url.QueryUnescape(match[1])
		keys = append(keys, key)
	}
	for _, match := range folderCard.FindAllStringSubmatch(body, -1) {
		folders = append(folders, html.UnescapeString(match[1]))
	}
	return keys, folders
}

func TestEveryFolderOffersAChoice(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ keys, query, want string }{
		{"https://a.io/v1/x/1 https://a.io/v1/x/2 https://a.io/v1/y/1 https://a.io/v1/y/2", "", "https://a.io/v1/x/ https://a.io/v1/y/"},
		{"https://a.io/1 https://a.io/2 https://b.io/1 https://b.io/2 other", "", "https:// https://a.io/ https://b.io/"},
		{"/var/lib/app/1 /var/lib/app/2 /var/log/1", "", "/var/lib/app/"},
		{"user:1:lock user:2:lock user:3:lock order:1:lock", "", "user:"},
		{"user:1:lock user:2:lock user:2:export", "", "user:2:"},
		{"user:1:lock user:2:lock:a user:2:lock:b user:2:export order:1:lock", "q=user:*lock*", "user:2:lock:"},
	} {
		s := newFixture(t, nil)
		for key := range strings.FieldsSeq(c.keys) {
			s.hold(key, time.Hour)
		}
		var prefixes []string
		var visit func(path string, keysAbove int)
		visit = func(path string, keysAbove int) {
			keys, folders := s.browse(t, path)
			if len(keys) < 2 || len(keys) >= keysAbove {
				t.Errorf("%s lists %q, and its parent %d keys", path, keys, keysAbove)
				return
			}
			for _, folder := range folders {
				u, _ := url.Parse(folder)
				prefixes = append(prefixes, u.Query().Get("prefix"))
				visit(folder, len(keys))
			}
		}
		visit("/ui/locks?"+c.query, 100)
		if got := strings.Join(prefixes, " "); got != c.want {
			t.Errorf("%s: the folders are %q, want %q", c.keys, got, c.want)
		}
	}
}

// Leaving a folder keeps the rest of the pattern.
func TestSearchInAFolder(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	for _, key := range []string{"user:1:lock", "user:2:lock", "user:2:export", "order:1:lock"} {
		s.holderSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(key)}})
	}
	const search = "/ui/locks?q=user:*lock*"
	if keys, _ := s.browse(t, search); !slices.Equal(keys, []string{"user:1:lock", "user:2:lock"}) {
		t.Errorf("found %q", keys)
	}
	_, body := doRequest(t, s, "GET", search, nil)
	root := regexp.MustCompile(`href="([^"]*)">All keys`).FindStringSubmatch(body)[1]
	if keys, _ := s.browse(t, html.UnescapeString(root)); !slices.Equal(keys, []string{"order:1:lock", "user:1:lock", "user:2:lock"}) {
		t.Errorf("%s lists %q", root, keys)
	}
}

func TestOnlyAClusterHasAReplicationChart(t *testing.T) {
	t.Parallel()
	for want, s := range map[bool]*fixture{false: newFixture(t, nil), true: newFixture(t, withFakeData)} {
		if text := s.textOf(t, "/"); strings.Contains(text, "Replication lag") != want || !strings.Contains(text, "Wait before a grant") {
			t.Errorf("a cluster: %t, and the overview says %s", want, text)
		}
	}
}

func TestFolderAfterManySingleKeysIsReachable(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	for i := range 10_000 {
		s.hold(fmt.Sprintf("user:%d:lock", i), time.Hour)
	}
	s.hold("user:admin:lock", time.Hour)
	s.hold("user:admin:export", time.Hour)
	_, body := doRequest(t, s, "GET", "/ui/locks", nil)
	more := regexp.MustCompile(`href="([^"]*)"[^>]*>More prefixes`).FindStringSubmatch(body)
	if more == nil || !strings.Contains(body, "10,000 prefixes were examined") {
		t.Fatal("the page does not say that it left prefixes out, or has no link to them")
	}
	if _, folders := s.browse(t, html.UnescapeString(more[1])); !slices.Equal(folders, []string{"/ui/locks?prefix=user%3Aadmin%3A"}) {
		t.Errorf("the next page has the folders %q", folders)
	}
}

func TestSearchForALiteralAsterisk(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	for _, key := range []string{`*x`, `a*b/1`, `a*b/2`, `axxb/1`, `c:\*/1`, `c:\dir\1`} {
		s.hold(key, time.Hour)
	}
	expect := func(path, want string) {
		t.Helper()
		if keys, _ := s.browse(t, path); strings.Join(keys, " ") != want {
			t.Errorf("%s lists %q, want %s", path, keys, want)
		}
	}
	search := func(text string) string { return "/ui/locks?q=" + url.QueryEscape(text) }
	find := func(path, expression string) string {
		_, body := doRequest(t, s, "GET", path, nil)
		return html.UnescapeString(regexp.MustCompile(expression).FindStringSubmatch(body)[1])
	}
	for text, want := range map[string]string{
		`a*b/`: `a*b/1 a*b/2 axxb/1`, `a\*b/`: `a*b/1 a*b/2`, `a\*b/*2`: `a*b/2`, `\**`: `*x`,
		`*\**1`: `a*b/1 c:\*/1`, `c:\dir\`: `c:\dir\1`, `c:\\*/`: `c:\*/1`, `c:\dir\*`: `c:\dir\1`, `*\dir\*`: `c:\dir\1`,
	} {
		expect(search(text), want)
	}
	for folder, want := range map[string]string{`a*`: `a*b/1 a*b/2`, `a*b/`: `a*b/1 a*b/2`, `c:\*/`: `c:\*/1`} {
		expect(search(find("/ui/locks?prefix="+url.QueryEscape(folder), `name="q" value="([^"]*)"`)), want)
	}
	expect(find(search(`a\*b/*1`), `href="([^"]*)">All keys`), `a*b/1 axxb/1 c:\*/1 c:\dir\1`)
}
