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
	"holdfast/internal/web/browsertest"
)

const (
	// jsKeys evaluates to the keys that the Keys page lists.
	jsKeys = `[...document.querySelectorAll("tbody th")].map((cell) => cell.innerText).join(" ")`

	// jsListLayout evaluates to the positions of the lists' folders and cells.
	jsListLayout = `[...document.querySelectorAll("[data-list] :is(li, th, td)")].map((e) => e.getBoundingClientRect()).map((box) => [box.x, box.y].map(Math.round)).join(" ")`

	jsIsHeld = `!document.getElementById("list-held").hidden`
)

// centerOf returns the position of the first element that matches selector.
func (b browserTab) centerOf(selector string) (x, y float64) {
	b.T.Helper()
	at := evalJS[[]float64](b, fmt.Sprintf(`((box) => [box.x + box.width / 2, box.y + box.height / 2])(document.querySelector(%q).getBoundingClientRect())`, selector))
	return at[0], at[1]
}

// awaitRefresh waits until the page has handled a response that was made after the call.
func (b browserTab) awaitRefresh() {
	b.T.Helper()
	const count = "performance.getEntriesByName(location.href).length"
	b.WaitUntil(fmt.Sprintf("%s > %d", count, evalJS[int](b, count)+2))
}

func (s *fixture) release(key string) {
	v, _, _ := s.node.View([]byte(key), 1, 0)
	s.holderSession.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte(key), Token: v.Holders[0].Token}})
}

// While the reader is in a list nothing moves, whatever changes. Afterwards the page catches up.
func TestListInUseKeepsStill(t *testing.T) {
	t.Parallel()
	pointAt := func(selector string) func(browserTab) {
		return func(b browserTab) { b.Run(browsertest.MoveMouse(b.centerOf(selector))) }
	}
	run := func(code string) func(browserTab) { return func(b browserTab) { evalJS[bool](b, code+", true") } }
	for name, c := range map[string]struct{ enter, leave func(browserTab) }{
		"pointer":             {pointAt("tbody tr"), pointAt("h1")},
		"pointer in a folder": {pointAt("#folders li"), pointAt("h1")},
		"focus":               {run(`document.querySelector("tbody a").focus()`), run(`document.activeElement.blur()`)},
		"selection":           {run(`getSelection().selectAllChildren(document.querySelector("tbody a"))`), run(`getSelection().removeAllRanges()`)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t, nil)
			for _, key := range []string{"b/1", "b/2", "c/1", "d"} {
				s.hold(key, time.Hour)
			}
			b := openTab(t, s)
			b.Visit("/ui/locks")
			c.enter(b)
			before := evalJS[string](b, jsListLayout)
			s.release("b/2") // removes a folder
			s.hold("a", time.Hour)
			s.release("c/1")
			taller := &locks.Origin{Owner: strings.Repeat("wide ", 40), Value: "v"}
			s.holderSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("c/1"), Origin: taller}})
			s.release("d")
			s.acquireAs(strings.Repeat("w", 24), "d", 1, 0) // widens a column
			s.addWaiters("d", 7, 0)
			b.WaitUntil(jsIsHeld + ` && document.querySelector("tbody tr:last-child").cells[6].innerText === "7"`)
			if after := evalJS[string](b, jsListLayout); after != before {
				t.Errorf("the list moved from\n%s to\n%s", before, after)
			}
			if gone := evalJS[string](b, `document.querySelector("tr.gone th").innerText`); gone != "b/2" {
				t.Errorf("%q is struck out", gone)
			}
			b.saveScreenshot("held-list")
			c.leave(b)
			b.WaitUntil(jsKeys + ` === "a b/1 c/1 d" && !document.querySelector("#folders li, [style], .gone") && !` + jsIsHeld)
		})
	}
}

// A change above the queue waits too.
func TestQueueKeepsStillUnderThePointer(t *testing.T) {
	t.Parallel()
	var isStandby atomic.Bool
	s := newFixture(t, func(c *web.Config) {
		c.UI.Active = func() node.ActiveNode { return node.ActiveNode{Name: "n1", Here: !isStandby.Load()} }
		c.UI.Members = fakeMembers
	})
	s.acquireAs("first", "k", 1, 0)
	s.addWaiters("k", 3, 0)
	b := openTab(t, s)
	b.Visit("/ui/lock?key=k")
	b.Run(browsertest.MoveMouse(b.centerOf("[data-list=waiters] a.danger")))
	before := evalJS[string](b, jsListLayout)
	s.release("k")
	isStandby.Store(true) // adds a banner
	b.awaitRefresh()
	if after := evalJS[string](b, jsListLayout); !strings.HasPrefix(after, before) || !evalJS[bool](b, jsIsHeld) { // the history appears below
		t.Errorf("the queue moved from\n%s to\n%s", before, after)
	}
	b.Run(browsertest.MoveMouse(0, 0))
	b.WaitUntil(`document.getElementById("replica").innerText && document.querySelector("main").innerText.includes("Waiters: 2")`)
}

// After a tap, :hover stays on although no pointer is there.
func TestHoverAfterATapHoldsNothing(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	s.hold("b", time.Hour)
	b := openTab(t, s)
	b.Visit("/ui/locks")
	b.Run(browsertest.MoveMouse(b.centerOf("tbody tr")))
	b.WaitUntil(`document.querySelector("tbody:hover")`)
	evalJS[bool](b, `document.dispatchEvent(new PointerEvent("pointerdown", { pointerType: "touch" }))`)
	s.hold("a", time.Hour)
	b.WaitUntil(jsKeys + ` === "a b"`)
}

// A tap that was aimed at one waiter's action never reaches another's.
func TestTapAfterAMoveIsIgnored(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	s.hold("k", time.Hour)
	s.addWaiters("k", 3, 0)
	b := openTab(t, s, chromedp.EmulateViewport(390, 1200, chromedp.EmulateTouch))
	b.Visit("/ui/lock?key=k")
	const action = "[data-list=waiters] a.danger"
	// These taps are simulated, so that a slow machine cannot delay them.
	evalJS[bool](b, `window.tap = (link, delay) => {
			const touch = (type) => Object.defineProperty(new Event(type, { bubbles: true }), "timeStamp", { value: movedAt + delay });
			link.dispatchEvent(new PointerEvent("pointerdown", { bubbles: true, pointerType: "touch" }));
			link.dispatchEvent(touch("touchstart"));
			link.dispatchEvent(touch("touchend"));
			let followed;
			addEventListener("click", (event) => { followed = !event.defaultPrevented; event.preventDefault(); }, { once: true });
			link.dispatchEvent(new MouseEvent("click", { bubbles: true, cancelable: true, detail: 1 }));
			return followed;
		},
		new MutationObserver(() => (window.movedAt ??= performance.now())).observe(document.querySelector("[data-list=waiters] tbody"), { childList: true }), true`)
	v, _, _ := s.node.View([]byte("k"), 0, 1)
	s.holderSession.Do([]locks.Command{{Op: locks.OpRemoveWaiter, Key: []byte("k"), Ticket: v.Waiters[0].Ticket}})
	b.WaitUntil("window.movedAt")
	follows := func(selector string, delay int) bool {
		return evalJS[bool](b, fmt.Sprintf("tap(document.querySelector(%q), %d)", selector, delay))
	}
	if follows(action, 300) {
		t.Error("a tap hit the row that had just moved under the finger")
	}
	if !follows(action, 1500) || !follows("[data-list=holders] a.danger", 300) {
		t.Error("a tap on a link that stood still was ignored")
	}

	b.Run(browsertest.Touch(b.centerOf(action)))
	before := evalJS[string](b, jsListLayout)
	s.release("k")
	b.awaitRefresh()
	if after := evalJS[string](b, jsListLayout); after != before {
		t.Error("the queue moved under a finger")
	}
}
