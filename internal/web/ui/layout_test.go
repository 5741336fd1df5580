package ui_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web"
)

var layoutWidths = []int64{1280, 390}

func TestTilesFitTheirValues(t *testing.T) {
	b := openTab(t, newFixture(t, withFakeData))
	b.Visit("/")
	for _, width := range layoutWidths {
		b.Run(chromedp.EmulateViewport(width, 860))
		clipped := evalJS[[]string](b, `(() => {
			const values = [...document.querySelectorAll(".tile .value")];
			values[2].textContent = "58m58s";
			values[3].textContent = "1,000,000/s";
			return values.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.textContent);
		})()`)
		if len(clipped) > 0 {
			t.Errorf("at %d px, clipped: %q", width, clipped)
		}
	}
}

func TestLagDoesNotResizeTheNodeTable(t *testing.T) {
	var behind atomic.Uint64
	b := openTab(t, newFixture(t, func(c *web.Config) {
		c.UI.Members = func() []node.Member {
			members := fakeMembers()
			members[0].Reason = "failback after a network partition"
			members[1].Behind, members[1].Lag, members[1].Disk = behind.Load(), 888*time.Millisecond, node.DiskSlow
			return members
		}
	}))
	for _, width := range layoutWidths {
		b.Run(chromedp.EmulateViewport(width, 860))
		sizes := map[string]bool{}
		for _, events := range []uint64{0, 1, 8888} {
			behind.Store(events)
			b.Visit("/")
			sizes[evalJS[string](b, `(({ offsetWidth, offsetHeight }) => offsetWidth + "x" + offsetHeight)(document.querySelector("[aria-label=Nodes] table"))`)] = true
			if hidden := evalJS[int](b, jsHiddenWidth); hidden > 0 {
				t.Errorf("at %d px, %d events behind: %d pixels are out of sight", width, events, hidden)
			}
		}
		if len(sizes) > 1 {
			t.Errorf("at %d px, the table has the sizes %v", width, sizes)
		}
	}
}

// jsBrokenNumbers evaluates to the users' texts that have a line break inside a number.
const jsBrokenNumbers = `(() => {
	const found = [], range = document.createRange();
	for (const { firstChild: text } of document.querySelectorAll(".theirs span:not(:has(*))")) {
		for (const number of text.data.matchAll(/\d+/g)) {
			range.setStart(text, number.index);
			range.setEnd(text, number.index + number[0].length);
			if (range.getClientRects().length > 1) found.push(text.data);
		}
	}
	return found;
})()`

func TestNumbersAreNotBrokenOnAPhone(t *testing.T) {
	s := newFixture(t, nil)
	for i := range 20 {
		name := fmt.Sprintf("%.*s:4194301", i+1, "buildhost/reportgenerator")
		s.holderSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(name), Lease: time.Hour, Origin: &locks.Origin{Owner: name}}})
	}
	b := openTab(t, s, chromedp.EmulateViewport(390, 860))
	b.Visit("/ui/locks")
	b.MustShow("buildhost/reportgene:4194301")
	if broken := evalJS[[]string](b, jsBrokenNumbers); len(broken) > 0 {
		t.Errorf("broken inside a number: %q", broken)
	}
}

func TestValuesFitTheKeysPage(t *testing.T) {
	s := newFixture(t, nil)
	for i, value := range []string{"", "10.0.3.17:8080", hostileKeys[0], strings.Repeat("long", 250)} {
		origin := &locks.Origin{Owner: "buildhost/report:4194301", Value: value}
		s.holderSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: fmt.Append(nil, "pool/", i), Slots: uint16(i + 1), Lease: time.Hour, Origin: origin}})
	}
	b := openTab(t, s)
	b.Visit("/ui/locks")
	b.MustShow("10.0.3.17:8080", hostileKeys[0])
	for _, width := range layoutWidths {
		b.Run(chromedp.EmulateViewport(width, 860))
		if hidden := evalJS[int](b, jsHiddenWidth); hidden > 0 {
			t.Errorf("at %d px, %d pixels are out of sight", width, hidden)
		}
		b.saveScreenshot(fmt.Sprint("keys-values-", width))
	}
}

// An unused node also has the section with the first step.
func TestNodesAreOnTheFirstScreen(t *testing.T) {
	for name, adjust := range map[string]func(*web.Config){"active": withFakeData, "standby": asStandby} {
		s := newFixture(t, func(c *web.Config) {
			adjust(c)
			c.UI.Members = func() []node.Member { return append(fakeMembers(), fakeMembers()[1:]...) }
		})
		b := openTab(t, s, chromedp.EmulateViewport(1280, 800))
		b.Visit("/")
		if bottom := evalJS[int](b, `Math.round(document.querySelector("table.nodes").getBoundingClientRect().bottom)`); bottom > 800 {
			t.Errorf("%s: five nodes end at %d px", name, bottom)
		}
		b.saveScreenshot("first-screen-" + name)
	}
}
