package ui_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/test/testseed"
	"holdfast/internal/web"
	"holdfast/internal/web/browsertest"
)

// jsRowChecker defines window.checker. mark(n) remembers the rows of all lists and focuses a link in
// one. check() waits until the rows equal those of a fresh load, and then sets checker.problems.
const jsRowChecker = `window.checker = {
	rows: (page) => [...page.querySelectorAll("main :is(tbody tr, li, .lanes .label)")],
	id: (row) => (row.closest("section")?.querySelector("h2, h3").firstChild.textContent ?? "") + " " + row.dataset.id,
	links: (row) => [...row.querySelectorAll("a")].map((a) => a.getAttribute("href")).join(" "),
	describe(page) {
		const withoutDurations = (text) => text.replace(/[\d.]+(µs|ms|s|m|h)|\s/g, "");
		return this.rows(page).map((row) => [this.id(row), this.links(row), withoutDurations(row.textContent)]).join("\n");
	},
	mark(n) {
		this.problems = null;
		this.before = new Map(this.rows(document).map((row) => [this.id(row), { row, links: this.links(row) }]));
		const links = this.rows(document).flatMap((row) => [...row.querySelectorAll("a")]);
		this.focused = links[n % links.length];
		this.focusedRow = this.focused && this.id(this.focused.closest("[data-id], tr, li, .label"));
		this.focused?.focus();
		return true;
	},
	async check() {
		const load = async () => new DOMParser().parseFromString(await (await fetch(location.href)).text(), "text/html");
		while (this.describe(await load()) !== this.describe(document)) await new Promise((done) => setTimeout(done, 200));
		const problems = [], seen = new Set();
		for (const row of this.rows(document)) {
			const id = this.id(row), old = this.before.get(id);
			if (!row.dataset.id || seen.has(id)) problems.push("no identity of its own: " + row.innerText);
			else if (old && old.row !== row) problems.push("replaced: " + row.innerText);
			else if (old && old.links !== this.links(row)) problems.push("other links: " + row.innerText);
			seen.add(id);
		}
		if (seen.has(this.focusedRow) && document.activeElement !== this.focused) problems.push("the focus has left " + this.focusedRow);
		this.problems = problems;
	},
}, true`

// changeAtRandom adds or removes a holder or a waiter of a semaphore. Its clients share one
// connection and a few labels, and only some have a ticket.
func (s *fixture) changeAtRandom(random *rand.Rand, key string) {
	v, _, _ := s.node.View([]byte(key), 100, 100)
	c := locks.Command{Op: locks.OpAcquire, Key: []byte(key), Slots: 4, Lease: time.Hour, Wait: time.Hour, Ref: random.Uint64()}
	switch choice := random.IntN(8); {
	case choice < 2 && len(v.Holders) > 0:
		c = locks.Command{Op: locks.OpRelease, Key: c.Key, Token: v.Holders[random.IntN(len(v.Holders))].Token}
	case choice == 2 && len(v.Waiters) > 0:
		c = locks.Command{Op: locks.OpRemoveWaiter, Key: c.Key, Ticket: v.Waiters[random.IntN(len(v.Waiters))].Ticket}
	default:
		c.Origin = &locks.Origin{Owner: fmt.Sprint("job-", random.IntN(3)), Remote: "10.0.3.17:50122"}
		if choice < 7 {
			copy(c.Ticket[:], fmt.Sprintf("%016x", c.Ref))
		}
	}
	s.holderSession.Do([]locks.Command{c})
}

// After random changes, an open page has the rows of a fresh load, whatever the viewer may see. A
// row that stays keeps its element, its links and the focus.
func TestLiveRowsEqualAFreshLoad(t *testing.T) {
	t.Parallel()
	const key, keyPage = "mine/pool", "/ui/lock?key=mine/pool"
	viewers := []struct {
		name, path string
		rights     auth.Rights
	}{
		{"reader", keyPage, auth.Rights{Scope: auth.Read}},
		{"limited-reader", keyPage, auth.Rights{Scope: auth.Read, Prefixes: []string{"mine/"}}},
		{"operator", keyPage, auth.Rights{Scope: auth.Operate}},
		{"reader-of-an-owner", "/ui/owner?name=job-0", auth.Rights{Scope: auth.Read}},
	}
	var known []auth.Token
	for _, v := range viewers {
		known = append(known, auth.Token{Name: v.name, Hash: auth.HashOf([]byte(v.name)), Rights: v.rights})
	}
	s := newFixture(t, func(c *web.Config) { c.Auth = auth.NewGuard(known) })
	var tabs []browserTab
	for _, v := range viewers {
		b := openTab(t, s)
		b.Visit("/ui/login")
		b.Load(browsertest.Fill("input[name=token]", v.name), browsertest.Click("button.button"))
		b.Visit(v.path)
		evalJS[bool](b, jsRowChecker)
		tabs = append(tabs, b)
	}
	random := testseed.Rand(t)
	for round := range 8 {
		for _, b := range tabs {
			evalJS[bool](b, fmt.Sprintf("checker.mark(%d)", random.IntN(1000)))
		}
		for range 5 {
			s.changeAtRandom(random, key)
		}
		for _, b := range tabs {
			evalJS[bool](b, "checker.check(), true")
		}
		for i, b := range tabs {
			b.WaitUntil("checker.problems")
			if problems := evalJS[[]string](b, "checker.problems"); len(problems) > 0 {
				t.Fatalf("round %d, %s: %q", round, viewers[i].name, problems)
			}
		}
	}
}

// The focus stays in its row when a ranking is reordered or events are added.
func TestFocusSurvivesUpdates(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	for i, key := range []string{"a", "b", "c"} {
		s.hold(key, time.Hour)
		s.addWaiters(key, 3-i, 0)
	}
	b := openTab(t, s)
	expectFocusKept := func(selector string, change func(), changed string) {
		t.Helper()
		b.WaitUntil(fmt.Sprintf("window.focused = document.querySelector(%q), focused?.focus(), focused !== null", selector))
		target := evalJS[string](b, "focused.innerText")
		change()
		b.WaitUntil(changed)
		if got := evalJS[string](b, "document.activeElement === focused ? focused.innerText : 'nothing'"); got != target {
			t.Errorf("%s: the focus went from %q to %q", selector, target, got)
		}
	}
	b.Visit("/")
	const ranking = "[aria-label='Most waiters'] li"
	expectFocusKept(ranking+":last-child a", func() { s.addWaiters("c", 5, 0) }, `document.querySelector("`+ranking+` a").innerText === "c"`)

	b.Visit("/ui/events")
	s.hold("first", time.Millisecond)
	expectFocusKept(".events .key a", func() { s.hold("second", time.Millisecond) }, `document.querySelector(".events .key a").innerText === "second"`)
}

// Anyone can compute an operator's row IDs from a guessed token, so no page may give them to a reader.
func TestReaderGetsNoOperatorRowID(t *testing.T) {
	t.Parallel()
	s := newFixture(t, func(c *web.Config) {
		c.Auth = auth.NewGuard([]auth.Token{
			{Name: "reader", Hash: auth.HashOf([]byte("reader")), Scope: auth.Read},
			{Name: "operator", Hash: auth.HashOf([]byte("operator")), Scope: auth.Operate},
		})
	})
	s.hold("k", time.Hour)
	s.holderSession.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("k"), Token: s.tokensByKey["k"]}})
	s.acquireAs("holder", "k", 0, 0)
	s.addWaiters("k", 1, 0)
	hashedID := regexp.MustCompile(`data-id="[0-9a-f]{16}"`)
	for _, path := range []string{"/ui/lock?key=k", "/ui/owner?name=holder", "/ui/owner?name=worker-1", "/ui/history"} {
		_, operatorPage := doRequest(t, s, "GET", path, nil, "X-Holdfast-Auth", "operator")
		_, readerPage := doRequest(t, s, "GET", path, nil, "X-Holdfast-Auth", "reader")
		ids := hashedID.FindAllString(readerPage, -1)
		if len(ids) == 0 {
			t.Errorf("%s has no rows", path)
		}
		for _, id := range ids {
			if strings.Contains(operatorPage, id) {
				t.Errorf("%s gives a reader the operator's %s", path, id)
			}
		}
	}
}

// An update replaces a link that has another target, so that a click never goes somewhere else.
func TestLinksKeepTheirTargets(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	for _, key := range []string{"first", "second"} {
		s.hold(key, time.Hour)
		s.addWaiters(key, 1, 0)
		s.acquireAs(key, "pool", 200, 0)
	}
	b := openTab(t, s)
	for _, c := range []struct{ path, link, key string }{{"/", ".tile a[href*='key=']", "first"}, {"/ui/lock?key=pool", ".slot-grid a", "pool"}} {
		b.Visit(c.path)
		link := fmt.Sprintf("document.querySelector(%q)", c.link)
		b.WaitUntil("(window.link = " + link + ")?.getAttribute('href').endsWith('first')")
		s.release(c.key)
		b.WaitUntil(link + ".getAttribute('href').endsWith('second')")
		if got := evalJS[string](b, "link.getAttribute('href')"); !strings.HasSuffix(got, "first") {
			t.Errorf("%s: a link now leads to %s", c.path, got)
		}
	}
}
