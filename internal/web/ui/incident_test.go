package ui_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"holdfast/internal/auth"
	"holdfast/internal/base/membership"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web"
)

var htmlTag = regexp.MustCompile(`<[^>]*>`)

// textOf returns a page without its markup.
func (s *fixture) textOf(t *testing.T, path string, headers ...string) string {
	t.Helper()
	_, body := doRequest(t, s, "GET", path, nil, headers...)
	return strings.Join(strings.Fields(htmlTag.ReplaceAllString(strings.ReplaceAll(body, "</td>", " "), "")), " ")
}

// acquireAs holds or waits for key with an owner label.
func (s *fixture) acquireAs(owner, key string, slots uint16, flags locks.Flags) {
	s.holderSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(key), Slots: slots, Flags: flags, Lease: time.Hour, Origin: &locks.Origin{Owner: owner}}})
}

func withLimitedToken(c *web.Config) {
	c.Auth = auth.NewGuard([]auth.Token{{Name: "some", Hash: auth.HashOf([]byte("some")), Scope: auth.Read, Prefixes: []string{"mine/"}}})
}

func TestEveryPageLeadsWithHealth(t *testing.T) {
	t.Parallel()
	firstAfterHeader := regexp.MustCompile(`(?s)</header>(.*?)</div>`)
	for want, c := range map[string]struct {
		active node.ActiveNode
		change func(m []node.Member)
	}{
		"Healthy: all 3 nodes are in sync.":        {node.ActiveNode{Name: "n1", Here: true}, func(m []node.Member) { m[2].Alive, m[2].Synced = true, true }},
		"Degraded: n3 is down or cut off from n1;": {node.ActiveNode{Name: "n1", Here: true}, func([]node.Member) {}},
		"Split brain: n1 and n2 are active":        {node.ActiveNode{Name: "n1", Here: true}, func(m []node.Member) { m[1].Role = node.Active }},
		"Degraded: n2 cannot reach n3.": {
			node.ActiveNode{Name: "n1", Here: true}, func(m []node.Member) { m[1].CutOff, m[2].Alive, m[2].Synced = []string{"n3"}, true, true },
		},
		"No service: n1 does not serve while its &lt;disk&gt; is full;": {
			node.ActiveNode{Problem: "its <disk> is full"}, func(m []node.Member) { m[0].Role = node.Standby },
		},
	} {
		s := newFixture(t, func(cfg *web.Config) {
			withLimitedToken(cfg)
			cfg.UI.Active = func() node.ActiveNode { return c.active }
			cfg.UI.Members = func() []node.Member { m := fakeMembers(); c.change(m); return m }
		})
		for _, page := range allPages(s) {
			_, body := doRequest(t, s, "GET", page.path, nil, "X-Holdfast-Auth", "some", "Accept", "text/html")
			got := strings.TrimSpace(htmlTag.ReplaceAllString(firstAfterHeader.FindStringSubmatch(body)[1], ""))
			if !strings.HasPrefix(got, want) {
				t.Errorf("%s leads with %q, want %q", page.name, got, want)
			}
		}
		if text := s.textOf(t, "/ui/lock?key=mine/k", "X-Holdfast-Auth", "some"); strings.Contains(text, "granted immediately") != (c.active.Name != "") {
			t.Errorf("%q, but the key's page says: %s", want, text)
		}
	}
}

func TestNodeRowsDoNotContradictThemselves(t *testing.T) {
	t.Parallel()
	s := newFixture(t, func(c *web.Config) {
		c.UI.Members = func() []node.Member {
			return []node.Member{
				{Name: "n1", Self: true, Alive: true, Role: node.Standby, Reason: "finished joining"},
				{Name: "n2", Alive: true, Role: node.Active, Synced: true},
			}
		}
	})
	_, table, _ := strings.Cut(s.textOf(t, "/"), "Last change")
	if !strings.Contains(table, "out of sync") || strings.Contains(table, "in sync") {
		t.Error(table)
	}
}

// To a node that is cut off in priority mode, the rest of the cluster looks down although it serves.
func TestUnreachableNodeIsNotOfferedForStopping(t *testing.T) {
	t.Parallel()
	for want, peer := range map[string]node.Member{
		"unknown": {Name: "n2"},
		"yes":     {Name: "n2", Facts: membership.Facts{Stopped: true}},
	} {
		s := newFixture(t, func(c *web.Config) {
			c.UI.Members = func() []node.Member {
				return []node.Member{{Name: "n1", Self: true, Alive: true, Role: node.Active, Synced: true}, peer}
			}
		})
		_, table, _ := strings.Cut(s.textOf(t, "/"), "Last change")
		_, row, _ := strings.Cut(table, "n2")
		if !strings.Contains(row, " "+want+" ") {
			t.Errorf("want %q in the row: %s", want, row)
		}
	}
}

func TestPagesExplainHoldsAndWaits(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	s.acquireAs("cron", "job", 0, 0)
	s.holderSession.Do([]locks.Command{{Op: locks.OpExtend, Key: []byte("job"), Token: s.tokensByKey["job"], Lease: time.Hour, Final: true}})
	s.acquireAs("late", "job", 0, 0)
	for _, owner := range []string{"a", "b", "trainer"} {
		s.acquireAs(owner, "gpu", 2, 0)
	}
	s.acquireAs("r1", "doc", 0, locks.Shared)
	s.acquireAs("r2", "doc", 0, locks.Shared)
	s.acquireAs("writer", "doc", 0, 0)
	const slot, readers = "needs 1 slot, and 2 of 2 are in use: 1 slot must be released", "is a writer, and needs all 2 readers to release the key"
	for path, want := range map[string]string{
		"/":                   "cron finished",
		"/ui/locks":           "cron finished",
		"/ui/lock?key=job":    "finished, kept on purpose",
		"/ui/owner?name=cron": "finished, kept on purpose",
		"/ui/owner?name=late": "this holder has finished",
		"/ui/force?key=job&token=" + tokenOf(s, "job"): "lets the job run again",
		"/ui/lock?key=gpu": slot,
		"/ui/force?key=gpu&token=" + tokenOf(s, "gpu"): slot,
		"/ui/owner?name=trainer":                       slot,
		"/ui/lock?key=doc":                             readers,
		"/ui/owner?name=writer":                        readers,
	} {
		if text := s.textOf(t, path); !strings.Contains(text, want) {
			t.Errorf("%s lacks %q: %s", path, want, text)
		}
	}
}

func TestHotKeysCountVisibleWaitsInProgress(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withLimitedToken)
	for _, key := range []string{"mine/stuck", "secret/stuck"} {
		s.hold(key, time.Hour)
		s.addWaiters(key, 2, 0)
	}
	_, hot, _ := strings.Cut(s.textOf(t, "/", "X-Holdfast-Auth", "some"), "Most time waited")
	if !strings.Contains(hot, "mine/stuck") || strings.Contains(hot, "secret") {
		t.Error(hot)
	}
}

func TestChartsAreOnTheFirstScreen(t *testing.T) {
	s := newFixture(t, withFakeData)
	s.populate()
	b := openTab(t, s, chromedp.EmulateViewport(1280, 800))
	b.Visit("/")
	if bottom := evalJS[int](b, `Math.round(document.querySelector(".charts").getBoundingClientRect().bottom)`); bottom > 800 {
		t.Errorf("the charts end at %d px", bottom)
	}
	if text := evalJS[string](b, "document.body.innerText"); regexp.MustCompile(`\d{15}`).MatchString(text) {
		t.Errorf("the overview shows an epoch: %s", text)
	}
}

// jsBrokenWords evaluates to the figures, and the parts of the test's key, that have a line break inside.
const jsBrokenWords = `(() => {
	const found = [], range = document.createRange(), walk = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
	for (let text; text = walk.nextNode(); ) {
		for (const word of text.data.matchAll(/(\d+(ms|s|m|h))+\b|\d+ of \d+|eu-central|invoices|month-end/g)) {
			range.setStart(text, word.index);
			range.setEnd(text, word.index + word[0].length);
			if (new Set(Array.from(range.getClientRects(), (r) => r.top)).size > 1) found.push(word[0]);
		}
	}
	return found;
})()`

func TestKeysAndFiguresBreakWellOnAPhone(t *testing.T) {
	const key = "billing/eu-central/invoices/month-end/invoices/eu-central"
	s := newFixture(t, withFakeData)
	s.hold(key, 59*time.Minute)
	s.addWaiters(key, 2, 30*time.Minute)
	s.addHistory(key)
	b := openTab(t, s)
	for _, path := range []string{"/", "/ui/locks", "/ui/lock?key=" + key, "/ui/owner?name=worker-1", "/ui/force?key=" + key + "&token=" + tokenOf(s, key), "/ui/history"} {
		b.Visit(path)
		for width := int64(360); width <= 430; width += 10 {
			b.Run(chromedp.EmulateViewport(width, 860))
			if broken := evalJS[[]string](b, jsBrokenWords); len(broken) > 0 {
				t.Errorf("%s at %d px breaks %q", path, width, broken)
			}
		}
	}
}

func TestPagesShowWeights(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	for _, r := range []struct {
		owner  string
		weight uint16
	}{{"ann", 2}, {"bob", 4}, {"heavy", 5}, {"light", 1}, {"gone", 7}} {
		s.holderSession.Do([]locks.Command{{
			Op: locks.OpAcquire, Key: []byte("cards"), Ref: uint64(r.weight), Slots: 8, Weight: r.weight, Lease: time.Hour, Origin: &locks.Origin{Owner: r.owner},
		}})
	}
	s.holderSession.Do([]locks.Command{{Op: locks.OpCancel, Ref: 7}})
	for path, wants := range map[string][]string{
		"/ui/lock?key=cards":     {"6 of 8 slots in use", "ann slots 0-1", "bob slots 2-5", "heavy 5 slots", "needs 5 slots, and 6 of 8 are in use"},
		"/ui/locks?prefix=cards": {"ann +1 (6 of 8 slots)"},
		"/ui/owner?name=light":   {"behind heavy (whose request does not fit yet)", "bob 4 slots"},
		"/ui/owner?name=bob":     {"slots 2-5"},
		"/ui/history?key=cards":  {"cancelled 7 slots"},
	} {
		text := s.textOf(t, path)
		for _, want := range wants {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %q: %s", path, want, text)
			}
		}
	}
}
