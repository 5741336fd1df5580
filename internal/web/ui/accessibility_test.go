package ui_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/accessibility"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/chromedp"

	"holdfast/internal/web/browsertest"
)

// axNode is the role and name of one element in the accessibility tree.
type axNode struct{ role, name string }

// accessibilityTree returns the page's elements as assistive technology sees them.
func (b browserTab) accessibilityTree() (all []axNode) {
	b.T.Helper()
	ctx, cancel := context.WithTimeout(b.Ctx, browsertest.Timeout)
	defer cancel()
	err := chromedp.Do(ctx, chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		got, err := cdp.Call(ctx, t, accessibility.GetFullAXTree, accessibility.GetFullAXTreeParams{})
		for _, n := range got.Nodes {
			if !n.Ignored {
				all = append(all, axNode{axValueText(n.Role), axValueText(n.Name)})
			}
		}
		return err
	}))
	if err != nil {
		b.T.Fatalf("read the accessibility tree: %v", err)
	}
	return all
}

func axValueText(v *accessibility.Value) (text string) {
	if v != nil {
		json.Unmarshal([]byte(v.Value), &text) // a non-string value leaves text empty
	}
	return text
}

// rolesNeedingName are the ARIA roles that must have an accessible name.
var rolesNeedingName = []string{"link", "button", "textbox", "searchbox", "combobox", "spinbutton", "image", "img", "table", "region", "navigation", "form", "search"}

// checkAccessibility checks that controls have names, that the page has one h1 and its landmarks,
// and that tables have headers.
func (b browserTab) checkAccessibility(page string) {
	b.T.Helper()
	roles := map[string]int{}
	for _, n := range b.accessibilityTree() {
		roles[n.role]++
		if slices.Contains(rolesNeedingName, n.role) && n.name == "" {
			b.T.Errorf("%s: a %s has no name", page, n.role)
		}
	}
	for _, role := range []string{"main", "banner", "contentinfo"} {
		if roles[role] != 1 {
			b.T.Errorf("%s: %d of %s", page, roles[role], role)
		}
	}
	if texts := evalJS[[]string](b, jsOutsideLandmarks); len(texts) > 0 {
		b.T.Errorf("%s: outside all landmarks: %q", page, texts)
	}
	if n := evalJS[int](b, "document.querySelectorAll('h1').length"); n != 1 {
		b.T.Errorf("%s: %d headings of the first order", page, n)
	}
	if roles["columnheader"] < 3*roles["table"] {
		b.T.Errorf("%s: %d tables with %d column headers", page, roles["table"], roles["columnheader"])
	}
	if bare := evalJS[int](b, "document.querySelectorAll('tbody tr:not(.gap):not(:has(th[scope=row])):not(.events tr)').length"); bare != 0 {
		b.T.Errorf("%s: %d rows without a header", page, bare)
	}
}

// jsOutsideLandmarks evaluates to the visible texts that no landmark contains, like axe-core's rule "region".
const jsOutsideLandmarks = `[...document.body.children].filter((e) => !e.matches(".skip, header, main, footer, section[aria-label]")).map((e) => e.innerText.trim()).filter(Boolean)`

// jsCrowdedTargets evaluates to the controls that are smaller than 24 by 24 pixels and too close to
// another, like axe-core's rule "target-size". Links within a sentence are exempt.
const jsCrowdedTargets = `(() => {
	const all = [...document.querySelectorAll("a:not(.skip, [tabindex]), button, input, select")].filter((e) => e.checkVisibility()).map((e) => {
		const box = e.getBoundingClientRect();
		return { e, box, x: box.x + box.width / 2, y: box.y + box.height / 2, small: Math.min(box.width, box.height) < 23.95 };
	});
	const inSentence = ({ e }) => getComputedStyle(e).display === "inline" && e.parentElement.matches("p");
	const gap = ({ x, y }, { box }) => Math.hypot(Math.max(box.left - x, 0, x - box.right), Math.max(box.top - y, 0, y - box.bottom));
	const crowds = (a, b) => a !== b && (gap(a, b) < 11.95 || b.small && Math.hypot(a.x - b.x, a.y - b.y) < 23.95);
	return all.filter((a) => a.small && !inSentence(a) && all.some((b) => crowds(a, b))).map(({ e }) => e.innerText);
})()`

// The sorted column has aria-sort, and clicking its header reverses the order.
func TestSortState(t *testing.T) {
	s := newFixture(t, nil)
	s.hold("a", time.Hour)
	s.hold("b", time.Hour)
	b := openTab(t, s)
	const sorted = `[...document.querySelectorAll("th[aria-sort]")].filter((th) => th.getAttribute("aria-sort") !== "none").map((th) => th.innerText.trim() + " " + th.getAttribute("aria-sort"))`
	for _, path := range []string{"/ui/locks", "/ui/clients"} {
		b.Visit(path)
		first := evalJS[[]string](b, sorted)
		b.Load(browsertest.Click("th[aria-sort]:not([aria-sort=none]) a"))
		second := evalJS[[]string](b, sorted)
		if len(first) != 1 || len(second) != 1 || first[0] == second[0] {
			t.Errorf("%s: sorted by %v, then by %v", path, first, second)
		}
	}
	b.Visit("/ui/locks")
	b.Load(browsertest.Click("th[aria-sort]:nth-child(7) a"))
	if got := fmt.Sprint(evalJS[[]string](b, sorted)); got != "[Waiters descending]" {
		t.Errorf("sorted by %s", got)
	}
}

// The skip link is the first element that Tab focuses, and it moves focus to the main content.
func TestSkipLink(t *testing.T) {
	b := openTab(t, newFixture(t, nil))
	b.Visit("/ui/node")
	b.Run(browsertest.Press("\t"))
	if at := evalJS[string](b, "document.activeElement.innerText"); at != "Skip to the content" {
		t.Errorf("Tab reaches %q first", at)
	}
	b.Run(browsertest.Press("\r"))
	if at := evalJS[string](b, "document.activeElement.id"); at != "main" {
		t.Errorf("it leads to %q", at)
	}
}
