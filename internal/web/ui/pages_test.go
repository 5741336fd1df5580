package ui_test

import (
	"flag"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"holdfast/internal/web/browsertest"
)

var screenshotDir = flag.String("screenshots", "", "a directory for a picture of every page: make screenshots")

// allPages lists the dashboard's pages, each with the name of its screenshot.
func allPages(s *fixture) []struct{ name, path string } {
	report := url.Values{"key": {"nightly/report"}, "token": {tokenOf(s, "nightly/report")}}.Encode()
	return []struct{ name, path string }{
		{"overview", "/"},
		{"keys", "/ui/locks"},
		{"keys-filtered", "/ui/locks?q=*service*&sort=lease&order=desc&min_waiters=1"},
		{"key", "/ui/lock?key=" + url.QueryEscape("nightly/report")},
		{"key-free", "/ui/lock?key=nobody"},
		{"key-hostile", "/ui/lock?key=" + url.QueryEscape(hostileKeys[4])},
		{"force", "/ui/force?" + report},
		{"force-changed", "/ui/force?key=nightly%2Freport&token=16"},
		{"remove", "/ui/remove?" + url.Values{"key": {"nightly/report"}, "ticket": {"30303030303030303030303030303034"}}.Encode()},
		{"events", "/ui/events"},
		{"clients", "/ui/clients"},
		{"node", "/ui/node"},
		{"help", "/ui/help"},
		{"owner", "/ui/owner?name=worker-1"},
		{"owner-unknown", "/ui/owner?name=worker"},
		{"owner-cycle", "/ui/owner?name=" + url.QueryEscape(hostileKeys[0])},
		{"history", "/ui/history"},
		{"deadlocks", "/ui/deadlocks"},
		{"keys-folder", "/ui/locks?prefix=pools/"},
		{"key-pool", "/ui/lock?key=pools/gpu/a100"},
		{"key-large-pool", "/ui/lock?key=pools/licenses"},
		{"missing", "/ui/nothing"},
	}
}

// jsPageReady is true once a page has loaded and, if it updates live, is connected.
const jsPageReady = `document.readyState === "complete" && (!document.getElementById("pill") || document.getElementById("pill").dataset.state === "live")`

// jsLowContrastTexts evaluates to the texts whose contrast ratio is below 4.5, the WCAG AA minimum.
const jsLowContrastTexts = `(() => {
	const rgb = (text) => text.match(/[\d.]+/g).map(Number);
	const light = (c) => {
		const [r, g, b] = c.map((v) => (v /= 255) <= .04045 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4);
		return .2126 * r + .7152 * g + .0722 * b;
	};
	const behind = (e) => {
		for (; e; e = e.parentElement) {
			const c = rgb(getComputedStyle(e).backgroundColor);
			if (c.length === 3 || c[3] === 1) return c;
		}
		return [255, 255, 255];
	};
	const found = [];
	const walk = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
	for (let n; n = walk.nextNode(); ) {
		const e = n.parentElement;
		if (!n.nodeValue.trim() || !e.checkVisibility() || e.closest(".unseen, svg")) continue;
		const a = light(rgb(getComputedStyle(e).color)), b = light(behind(e));
		const ratio = (Math.max(a, b) + .05) / (Math.min(a, b) + .05);
		if (ratio < 4.5) found.push(n.nodeValue.trim() + " " + ratio.toFixed(2));
	}
	return found;
})()`

// jsHasNeedlessScrollbar is true if the menu or a table can scroll vertically, or the menu
// overflows horizontally.
const jsHasNeedlessScrollbar = `[...document.querySelectorAll(".top nav, .scroll")].some(e =>
	getComputedStyle(e).overflowY !== "hidden" || e.matches("nav") && e.scrollWidth > e.clientWidth)`

// jsHiddenWidth evaluates to how many pixels of the menu or a table are visible only by scrolling
// sideways.
const jsHiddenWidth = `Math.round(Math.max(0, (document.querySelector(".top nav li:last-child a")?.getBoundingClientRect().right ?? 0) - innerWidth + 10,
	...Array.from(document.querySelectorAll(".scroll"), (e) => e.scrollWidth - e.clientWidth)))`

// jsLinksThatMove evaluates to the links to keys and owners in lists that lists.js does not hold still.
const jsLinksThatMove = `[...document.querySelectorAll("[data-live=on] :is(tbody, li, .cycle) :is(a[href*='/ui/lock?'], a[href*='/ui/owner?'])")]
	.filter((a) => !a.closest("[data-list]")).map((a) => a.textContent)`

// TestPages opens every page in both themes, at desktop and phone widths. Each must load without
// console errors, work with a screen reader, have enough contrast and fit the width.
func TestPages(t *testing.T) {
	s := newFixture(t, withFakeData)
	s.populate()
	s.addPools()
	s.createDeadlock(hostileKeys[0], hostileKeys[4], "secret/")
	s.addHistory("nightly/report", "deploy/service-03", hostileKeys[1])
	b := openTab(t, s)
	for _, v := range allPages(s) {
		b.Visit(v.path)
		b.WaitUntil(jsPageReady)
		if v.name == "deadlocks" {
			b.WaitUntil(`document.querySelector(".cycle") !== null`)
		}
		b.checkAccessibility(v.name)
		if links := evalJS[[]string](b, jsLinksThatMove); len(links) > 0 {
			t.Errorf("%s: these links can move under the pointer: %q", v.name, links)
		}
		for _, look := range []struct {
			name, theme string
			width       int64
		}{{"light", "light", 1280}, {"dark", "dark", 1280}, {"dark-phone", "dark", 390}, {"light-phone", "light", 390}} {
			b.Run(browsertest.ColorScheme(look.theme), chromedp.EmulateViewport(look.width, 860))
			for _, text := range evalJS[[]string](b, jsLowContrastTexts) {
				t.Errorf("%s, %s: too faint: %s", v.name, look.name, text)
			}
			if targets := evalJS[[]string](b, jsCrowdedTargets); len(targets) > 0 {
				t.Errorf("%s, %s: too small to tap: %q", v.name, look.name, targets)
			}
			if wide := evalJS[int](b, "document.documentElement.scrollWidth"); wide > int(look.width) {
				t.Errorf("%s, %s: %d pixels wide", v.name, look.name, wide)
			}
			if hidden := evalJS[int](b, jsHiddenWidth); slices.Contains([]string{"overview", "keys", "clients", "history", "events", "owner-cycle"}, v.name) && hidden > 0 {
				t.Errorf("%s, %s: %d pixels are out of sight", v.name, look.name, hidden)
			}
			if look.width > 1000 && evalJS[bool](b, jsHasNeedlessScrollbar) {
				t.Errorf("%s, %s: a scroll bar where none is needed", v.name, look.name)
			}
			b.saveScreenshot(v.name + "-" + look.name)
		}
		b.Run(chromedp.EmulateViewport(1280, 860))
	}
	b.IgnoreErrors("404") // expected for the not-found page
}

// saveScreenshot writes a screenshot of the page if -screenshots is set.
func (b browserTab) saveScreenshot(name string) {
	if *screenshotDir == "" {
		return
	}
	picture, err := chromedp.Run(b.Ctx, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.WriteFile(filepath.Join(*screenshotDir, name+".png"), picture, 0o644)
	}
	if err != nil {
		b.T.Fatal(err)
	}
}

func TestEveryTimeOfDayNamesItsZone(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withFakeData)
	s.populate()
	s.addHistory("nightly/report")
	timeOfDay := regexp.MustCompile(`\d\d:\d\d:\d\d.{0,4}`)
	for _, page := range allPages(s) {
		_, body := doRequest(t, s, "GET", page.path, nil)
		for _, text := range timeOfDay.FindAllString(body, -1) {
			if zone := text[len("15:04:05"):]; zone != " UTC" && !strings.HasPrefix(zone, `Z"`) { // the latter in a datetime attribute
				t.Errorf("%s has %q", page.name, text)
			}
		}
	}
}
