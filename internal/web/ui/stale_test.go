package ui_test

import (
	"net"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// gatedListener accepts connections whose writes block while gate is locked.
type gatedListener struct {
	net.Listener
	gate *sync.RWMutex
}

func (l gatedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return gatedConn{c, l.gate}, nil
}

type gatedConn struct {
	net.Conn
	gate *sync.RWMutex
}

func (c gatedConn) Write(p []byte) (int, error) {
	c.gate.RLock()
	defer c.gate.RUnlock()
	return c.Conn.Write(p)
}

// freeze makes the server silent, with its connections open, until thaw is called.
func (s *fixture) freeze(t *testing.T) (thaw func()) {
	s.writeGate.Lock()
	thaw = sync.OnceFunc(s.writeGate.Unlock)
	t.Cleanup(thaw)
	return thaw
}

const (
	jsSaysHealthy = `document.body.innerText.includes("Healthy")`
	jsSaysStale   = `/Stale data: the last update was at \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC/.test(document.body.innerText)`
	jsSaysLive    = `/\blive\b/.test(document.querySelector("header").innerText)`

	// jsRecordStaleness sets window.wasStale if the page says that even for a moment.
	jsRecordStaleness = `window.wasStale = false, new MutationObserver(() => window.wasStale ||= ` + jsSaysStale + `).observe(document.body, { subtree: true, attributes: true }), true`

	// jsToggleBackground hides the page or shows it again, as a switch of tabs does.
	jsToggleBackground = `Object.defineProperty(document, "hidden", { value: !document.hidden, configurable: true }), document.dispatchEvent(new Event("visibilitychange"))`
)

// The pages of a silent node say so, and recover. Meanwhile, those of an idle node stay healthy.
func TestSilentNode(t *testing.T) {
	t.Parallel()
	const withoutPushes, withoutUpdates = "/ui/events?kind=grant&prefix=idle/", "/ui/history"
	open := func(s *fixture, path string) browserTab {
		b := openTab(t, s)
		b.Visit(path)
		b.WaitUntil(jsPageReady + " && " + jsSaysHealthy)
		evalJS[bool](b, jsRecordStaleness)
		return b
	}
	silent, idle := newFixture(t, nil), newFixture(t, nil)
	overview, background := open(silent, "/"), open(idle, "/ui/lock?key=k")
	silentTabs := []browserTab{overview, open(silent, withoutPushes), open(silent, withoutUpdates)}
	idleTabs := []browserTab{background, open(idle, withoutPushes), open(idle, withoutUpdates)}
	evalJS[bool](background, jsToggleBackground)

	thaw, frozenAt := silent.freeze(t), time.Now()
	for _, b := range silentTabs {
		b.WaitUntil(jsSaysStale + " && !" + jsSaysHealthy + " && !" + jsSaysLive)
	}
	harness.AtMost(t, "noticing the silence", time.Since(frozenAt), 15*time.Second)
	overview.saveScreenshot("overview-stale")
	evalJS[bool](overview, `document.getElementById("pause").click(), true`)
	if evalJS[bool](overview, jsSaysHealthy) {
		t.Error("a pause makes a stale page healthy")
	}
	evalJS[bool](overview, `document.getElementById("pause").click(), true`)

	thaw()
	for _, b := range silentTabs {
		b.WaitUntil(jsPageReady + " && " + jsSaysHealthy + " && !" + jsSaysStale)
	}
	silent.hold("after", time.Hour)
	overview.WaitUntil(`document.querySelector("main").innerText.includes("on 1 key")`) // the slow response does not delay the next for long

	idle.hold("k", time.Hour)
	evalJS[bool](background, jsToggleBackground)
	background.WaitUntil(`document.querySelector("main").innerText.includes("Held by 1")`)
	for _, b := range idleTabs {
		if evalJS[bool](b, "window.wasStale") {
			t.Errorf("%s of an idle node was called stale", evalJS[string](b, "location.href"))
		}
	}
}

// A proxy's own page, such as its sign-in form, is no sign of life from the node.
func TestProxyPageIsNotAnUpdate(t *testing.T) {
	t.Parallel()
	b := openTab(t, newFixture(t, nil))
	b.Visit("/")
	b.WaitUntil(jsPageReady + " && " + jsSaysHealthy)
	evalJS[bool](b, `window.fetch = async () => new Response("<h1>Sign in to the proxy</h1>"), true`)
	b.WaitUntil(jsSaysStale + " && !" + jsSaysHealthy + " && !" + jsSaysLive)
}
