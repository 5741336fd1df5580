package ui_test

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web"
	"holdfast/internal/web/browsertest"
)

// The keyboard shortcuts work, except while typing in a field or when they are switched off.
func TestKeyboard(t *testing.T) {
	s := newFixture(t, nil)
	s.populate()
	b := openTab(t, s)
	b.Visit("/ui/locks?q=deploy")
	b.WaitUntil(jsPageReady)

	b.Run(browsertest.Press("j"), browsertest.Press("j"), browsertest.Press("j"), browsertest.Press("k"))
	if at := evalJS[string](b, "document.querySelector('tr.at a').innerText"); at != "deploy/service-01" {
		t.Errorf("after j j j k the row is %q", at)
	}
	b.Run(browsertest.Press("/"))
	if at := evalJS[string](b, "document.activeElement.name"); at != "q" {
		t.Errorf("/ went to %q", at)
	}
	b.Run(browsertest.Press("p"), browsertest.Press(kb.Escape))
	if state := evalJS[string](b, "document.getElementById('pill').dataset.state"); state != "live" {
		t.Errorf("what was typed into the filter made the page %s", state)
	}
	b.Run(browsertest.Press("p"))
	b.WaitUntil("document.getElementById('pill').dataset.state === 'paused'")
	b.Run(browsertest.Press("t"))
	if theme := evalJS[string](b, "document.documentElement.dataset.theme"); theme != "light" {
		t.Errorf("t chose the theme %q", theme)
	}
	b.LoadExpecting("/ui/lock?key=deploy%2Fservice-01", browsertest.Press("j"), browsertest.Press("k"), browsertest.Press(kb.Enter))
	if theme := evalJS[string](b, "document.documentElement.dataset.theme"); theme != "light" {
		t.Errorf("the theme of the next page is %q", theme)
	}
	b.LoadExpecting("/ui/help", browsertest.Press("?"))
	b.Run(browsertest.Click("#shortcuts"), browsertest.Press("t"))
	if theme := evalJS[string](b, "document.documentElement.dataset.theme"); theme != "light" {
		t.Error("the keys are off, and t did something")
	}
}

// Without JavaScript, the pages show all their data and their forms work.
func TestWithoutJavaScript(t *testing.T) {
	s := newFixture(t, withFakeData)
	s.populate()
	b := openTab(t, s, browsertest.WithoutScripts())
	b.Visit("/")
	b.MustShow("Held", "n3", "unreachable", "Grants and releases", "deploy/service-00")
	b.Visit("/ui/locks")
	b.Load(browsertest.Fill("input[name=q]", "*report*"), browsertest.Click(".filter button"))
	b.MustShow("1 of 81", "nightly/report")
	b.Load(browsertest.Click("button[value=dark]"))
	if theme := evalJS[string](b, "document.documentElement.dataset.theme"); theme != "dark" {
		t.Errorf("the theme is %q", theme)
	}
	b.MustShow("1 of 81", "nightly/report")
	b.Load(browsertest.Click("th.key a"))
	b.MustShow("worker-12", "Waiters: 12")
}

// An open page shows changes on the node, except while it is paused.
func TestLiveUpdates(t *testing.T) {
	s := newFixture(t, nil)
	s.hold("b", time.Minute)
	s.hold("c", time.Minute)
	b := openTab(t, s)
	b.Visit("/ui/locks")
	b.WaitUntil(jsPageReady)
	s.hold("a", time.Minute)
	b.WaitUntil("document.querySelector('tbody th').innerText === 'a'")
	b.MustShow("3 · as of")

	b.Visit("/ui/clients")
	b.WaitUntil(jsPageReady)
	third := s.node.Open(locks.Origin{Owner: "third"}, tokenSink{})
	b.WaitUntil("document.querySelector('main').innerText.includes('3 open sessions')")
	b.MustShow("build-7.example/412", "cron@db-2", "third")
	third.Close()

	b.Visit("/ui/lock?key=c")
	b.WaitUntil(jsPageReady)
	s.holderSession.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("c"), Token: s.tokensByKey["c"]}})
	b.WaitUntil("document.querySelector('main').innerText.includes('No holders')")

	b.Run(browsertest.Click("#pause"))
	s.hold("c", time.Minute)
	b.WaitUntil("document.getElementById('pill-text').innerText.startsWith('paused')")
	b.MustShow("No holders")
	b.Run(browsertest.Click("#pause"))
	b.WaitUntil("document.querySelector('main').innerText.includes('build-7.example/412')")
}

// The whole force-release flow works, including when the holder changes while the operator fills in
// the form.
func TestForceRelease(t *testing.T) {
	s := newFixture(t, nil)
	const key = "nightly/report"
	s.hold(key, time.Hour)
	s.addWaiters(key, 2, 0)
	b := openTab(t, s)
	b.Visit("/ui/lock?key=" + url.QueryEscape(key))
	first := tokenOf(s, key)
	b.LoadExpecting("/ui/force?key=nightly%2Freport&token="+first, browsertest.Click("a.danger"))
	b.MustShow("build-7.example/412", first, "worker-1")

	b.Load(browsertest.Fill("input[name=typed]", "nightly"), browsertest.Fill("input[name=reason]", "incident 4711"), browsertest.Click("button.danger"))
	b.MustShow("does not match the key", "build-7.example/412")

	s.holderSession.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte(key), Token: s.tokensByKey[key]}})
	b.Load(chromedp.SetValue(chromedp.CSS("input[name=typed]"), key), browsertest.Click("button.danger"))
	b.MustShow("no longer holds the key: it released the lock at", "Nothing was changed")
	b.saveScreenshot("force-refused")
	if v, _, _ := s.node.View([]byte(key), 1, 9); v.Holders[0].Origin.Owner != "worker-1" || v.WaitersTotal != 1 {
		t.Fatalf("something was changed: %+v", v)
	}
	if evalJS[bool](b, "!!document.querySelector('form.act')") {
		t.Error("the refusal has a form for the next holder")
	}
	b.LoadExpecting("/ui/lock?key=nightly%2Freport", browsertest.Click("main a.button"))

	b.Load(browsertest.Click("a.danger"))
	b.Run(browsertest.Fill("input[name=reason]", "incident 4711"))
	second := evalJS[string](b, "document.querySelector('input[name=token]').value")
	b.LoadExpecting("/ui/lock?key=nightly%2Freport&done=forced&token="+second, browsertest.Fill("input[name=typed]", key), browsertest.Click("button.danger"))
	b.MustShow("Force-released", second+", which was held by worker-1", "worker-2")
	if v, _, _ := s.node.View([]byte(key), 1, 9); v.Holders[0].Origin.Owner != "worker-2" {
		t.Errorf("held by %+v", v.Holders)
	}
	b.MustShow("force-release", "because “incident 4711”", "force-done", "holder-changed")
	b.Visit("/ui/events?kind=operator")
	b.MustShow("force-release", "because “incident 4711”", key)
	b.IgnoreErrors("status of 400")
	b.IgnoreErrors("status of 409")
}

// The form removes a waiter, and reports if the waiter is no longer queued.
func TestRemoveWaiter(t *testing.T) {
	s := newFixture(t, nil)
	s.hold("k", time.Hour)
	s.addWaiters("k", 2, 0)
	b := openTab(t, s)
	b.Visit("/ui/lock?key=k")
	b.Load(browsertest.Click("tbody tr:nth-child(2) a.danger"))
	b.MustShow("worker-2")
	b.LoadExpecting("/ui/lock?key=k&done=removed&ticket=30303030303030303030303030303032", browsertest.Fill("input[name=reason]", "stuck"), browsertest.Click("button.danger"))
	b.MustShow("Removed a waiter", "Waiters: 1")
	b.Visit("/ui/remove?key=k&ticket=30303030303030303030303030303032")
	b.MustShow("Removed a waiter")
	b.Visit("/ui/remove?key=k&ticket=30303030303030303030303030303039")
	b.MustShow("is no longer waiting")
}

// Keys that contain HTML or invisible characters are shown as text and link to their own pages.
func TestHostileKeys(t *testing.T) {
	s := newFixture(t, nil)
	for _, key := range hostileKeys {
		s.hold(key, time.Hour)
	}
	b := openTab(t, s)
	b.Visit("/ui/locks")
	b.WaitUntil(jsPageReady)
	if n := evalJS[int](b, "document.querySelectorAll('main script, main img, main [onerror]').length"); n != 0 {
		t.Errorf("%d elements were made of keys", n)
	}
	b.MustShow(hostileKeys[0], hostileKeys[1], hostileKeys[3], "rightU+202Eto left", "zeroU+200Bwidth and nbspU+00A0", hostileKeys[7])
	for _, key := range hostileKeys {
		b.Visit("/ui/lock?key=" + url.QueryEscape(key))
		b.MustShow("build-7.example/412")
		if title := evalJS[string](b, "document.title"); title != "Key – n1 · Holdfast" {
			t.Errorf("%q: the title is %q", key, title)
		}
	}
	b.Visit("/ui/force?" + url.Values{"key": {hostileKeys[0]}, "token": {tokenOf(s, hostileKeys[0])}}.Encode())
	b.LoadExpecting("/ui/lock?key="+url.QueryEscape(hostileKeys[0])+"&done=forced&token="+tokenOf(s, hostileKeys[0]),
		browsertest.Fill("input[name=typed]", hostileKeys[0]), browsertest.Fill("input[name=reason]", hostileKeys[1]), browsertest.Click("button.danger"))
	b.MustShow("Force-released", hostileKeys[0])
}

// A key's page shows each holder's slot, and its value as text.
func TestValuesAndSlots(t *testing.T) {
	s := newFixture(t, nil)
	for _, value := range []string{hostileKeys[0], "two\nlines", strings.Repeat("W", 256)} {
		s.holderSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("gpu"), Slots: 4, Value: []byte(value)}})
	}
	b := openTab(t, s)
	b.Visit("/ui/lock?key=gpu")
	b.MustShow(hostileKeys[0], "twoU+000Alines", "/412 slot 0", "/412 slot 1")
	if n := evalJS[int](b, "document.querySelectorAll('main script, main img, main [onerror]').length"); n != 0 {
		t.Errorf("%d elements were made of values", n)
	}
	if evalJS[bool](b, "[...document.querySelectorAll('.liveness .theirs')].some(e => e.scrollHeight > e.clientHeight + 4)") {
		t.Error("a value is cut off")
	}
}

// A standby's dashboard shows the replica banner, links to the active node, and rejects actions.
func TestStandby(t *testing.T) {
	s := newFixture(t, func(c *web.Config) {
		c.UI.Active = func() node.ActiveNode { return node.ActiveNode{Name: "n2"} }
		c.UI.ActiveURL = otherNodeURL
		c.UI.Members = func() []node.Member {
			m := fakeMembers()
			m[0].Role, m[1].Role, m[1].Seq = node.Standby, node.Active, m[0].Seq+3
			return m
		}
	})
	s.hold("k", time.Hour)
	b := openTab(t, s)
	b.Visit("/ui/lock?key=k")
	if note := evalJS[string](b, "document.getElementById('replica').innerText"); note != "You are looking at a replica, 3 events behind. Active: n2 (open)" {
		t.Errorf("it says %q", note)
	}
	if to := evalJS[string](b, "document.querySelector('#replica a').href"); to != "http://10.0.0.2:7621/ui/lock?key=k" {
		t.Errorf("it leads to %q", to)
	}
	if n := evalJS[int](b, "document.querySelectorAll('a.danger').length"); n != 0 {
		t.Error("a standby offers to force a release")
	}
	b.Visit("/ui/force?key=k&token=" + tokenOf(s, "k"))
	b.MustShow("Only the active node", "Open the key on n2")
	form := url.Values{"key": {"k"}, "typed": {"k"}, "token": {tokenOf(s, "k")}, "reason": {"r"}}
	resp, body := doRequest(t, s, "POST", "/ui/force", form)
	if resp.StatusCode != 409 || !strings.Contains(body, `href="http://10.0.0.2:7621/ui/lock?key=k"`) {
		t.Errorf("a standby takes the form: %d %s", resp.StatusCode, body)
	}
	if v, _, _ := s.node.View([]byte("k"), 1, 1); v.HoldersTotal != 1 {
		t.Error("a standby has changed something")
	}
	b.IgnoreErrors("status of 409")
}

// If WebSockets are blocked, the page says so and updates by polling.
func TestPollingWithoutWebSocket(t *testing.T) {
	s := newFixture(t, nil)
	s.blockWebSockets = true
	b := openTab(t, s)
	b.Visit("/ui/lock?key=k")
	b.WaitUntil("document.getElementById('pill').dataset.state === 'asking'")
	s.hold("k", time.Hour)
	b.WaitUntil("document.querySelector('main').innerText.includes('build-7.example/412')")
	if words := evalJS[string](b, "document.getElementById('pill-text').innerText"); !strings.HasPrefix(words, "no live feed · ") {
		t.Errorf("the page says %q", words)
	}
	b.IgnoreErrors("WebSocket")
}

// An open page whose session is revoked shows the sign-in form instead of stale data.
func TestRevokedSessionShowsSignIn(t *testing.T) {
	known := []auth.Token{{Name: "alice", Hash: auth.HashOf([]byte("correct-horse")), Scope: auth.Read}}
	for _, path := range []string{"/ui/locks", "/ui/history"} { // with and without live updates
		guard := auth.NewGuard(known)
		s := newFixture(t, func(c *web.Config) { c.Auth = guard })
		b := openTab(t, s)
		b.Visit("/ui/login?back=" + path)
		b.LoadExpecting(path, browsertest.Fill("input[name=token]", "correct-horse"), browsertest.Click("button.button"))
		b.WaitUntil(jsPageReady)
		b.LoadExpecting(path, func(context.Context, *chromedp.Target) (none chromedp.Void, err error) {
			guard.Replace(nil)
			s.hold("k", time.Hour)
			return none, nil
		})
		b.MustShow("Sign in to Holdfast")
		b.IgnoreErrors("401")
		b.IgnoreErrors("WebSocket")
	}
}

// A form that was refused has a URL that shows it again.
func TestRefusedFormKeepsItsURL(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	s.hold("a&b", time.Hour)
	s.addWaiters("a&b", 1, 0)
	b := openTab(t, s)
	for _, action := range []string{"force", "remove"} {
		b.Visit("/ui/lock?key=a%26b")
		form := evalJS[string](b, `document.querySelector("a[href^='/ui/`+action+`']").getAttribute("href")`)
		b.Visit(form)
		evalJS[bool](b, `document.querySelector("form.act").noValidate = true`)
		b.Load(browsertest.Click("button.danger"))
		b.MustShow("Nothing was changed")
		if got := evalJS[string](b, "location.pathname + location.search"); got != form {
			t.Errorf("the refused form is at %s, want %s", got, form)
		}
	}
	b.IgnoreErrors("status of 400")
}

// During an outage an open page shows that it is reconnecting, and it resumes updating when the
// node is back.
func TestPageReconnectsAfterOutage(t *testing.T) {
	s := newFixture(t, nil)
	b := openTab(t, s)
	b.Visit("/ui/lock?key=k")
	b.WaitUntil(jsPageReady)
	s.setUnreachable(true)
	b.WaitUntil("document.getElementById('pill').dataset.state === 'lost'")
	if words := evalJS[string](b, "document.getElementById('pill-text').innerText"); !strings.HasPrefix(words, "reconnecting · ") {
		t.Errorf("the page says %q", words)
	}
	s.hold("k", time.Hour)
	s.setUnreachable(false)
	b.WaitUntil("document.getElementById('pill').dataset.state === 'live' && document.querySelector('main').innerText.includes('build-7.example/412')")
	b.IgnoreErrors("WebSocket")
	b.IgnoreErrors("503")
}
