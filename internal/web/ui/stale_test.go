package ui_test

import (
	"fmt"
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
	jsSaysStale   = `/Stale data: .* at \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC/.test(document.body.innerText)`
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
	paused := open(silent, "/ui/locks")
	evalJS[bool](paused, `document.getElementById("pause").click(), true`)

	thaw, frozenAt := silent.freeze(t), time.Now()
	for _, b := range silentTabs {
		b.WaitUntil(jsSaysStale + " && !" + jsSaysHealthy + " && !" + jsSaysLive)
	}
	harness.AtMost(t, "noticing the silence", time.Since(frozenAt), 15*time.Second)
	if evalJS[bool](paused, jsSaysHealthy+" || "+jsSaysLive) {
		t.Error("a paused page calls a silent node healthy or live")
	}
	if history := silentTabs[2]; !evalJS[bool](history, `document.body.innerText.includes("status was last updated at")`) {
		t.Error("History updates only its status, but the banner does not say what its time refers to")
	}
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

// jsDelayPage delays requests for the full page by window.delay milliseconds. It records when each
// began, and counts those that have ended.
const jsDelayPage = `window.starts = [], window.ended = 0, window.realFetch = fetch, window.fetch = async (url, options) => {
	if (url !== location.href) return realFetch(url, options);
	starts.push(performance.now());
	await new Promise((done) => setTimeout(done, delay));
	return realFetch(url, options).finally(() => ended++);
}, true`

// A slow page is applied, and the node then rests for three times as long. Silence during that rest
// is noticed all the same.
func TestSlowNode(t *testing.T) {
	t.Parallel()
	const jsShowsHolder = `document.querySelector("main").innerText.includes("Held by 1")`
	open := func(s *fixture, delay time.Duration) browserTab {
		b := openTab(t, s)
		b.Visit("/ui/lock?key=k")
		b.WaitUntil(jsPageReady)
		evalJS[bool](b, fmt.Sprint("window.delay = ", delay.Milliseconds(), ", ", jsDelayPage))
		b.WaitUntil("starts.length > 0")
		return b
	}
	slow, silent := newFixture(t, nil), newFixture(t, nil)
	frozen, verySlow, resting := open(silent, 6*time.Second), open(slow, 16*time.Second), open(slow, 2*time.Second)
	slow.hold("k", time.Hour)

	frozen.WaitUntil("ended > 0")
	thaw, frozenAt := silent.freeze(t), time.Now()
	frozen.WaitUntil(jsSaysStale + " && !" + jsSaysHealthy + " && !" + jsSaysLive)
	harness.AtMost(t, "noticing the silence", time.Since(frozenAt), 15*time.Second)
	evalJS[bool](frozen, "delay = 0, true")
	thaw()
	frozen.WaitUntil(jsSaysHealthy)

	resting.WaitUntil("starts.length > 1")
	if period := evalJS[float64](resting, "starts[1] - starts[0]"); period < 7900 {
		t.Errorf("a page that takes 2 s was requested again after %.0f ms", period)
	}
	verySlow.WaitUntil(jsShowsHolder)
}

// A request whose connection was lost during an outage does not hold up the recovery.
func TestRecoveryAbandonsAHangingRequest(t *testing.T) {
	t.Parallel()
	b := openTab(t, newFixture(t, nil))
	b.Visit("/ui/history")
	evalJS[bool](b, `window.realFetch = fetch, window.fetch = (url, { signal }) => {
		window.fetch = async () => { window.fetch = realFetch; throw new TypeError("no route") };
		return new Promise((_, fail) => signal.onabort = () => fail(window.abandoned = true));
	}, true`)
	b.WaitUntil("window.abandoned && " + jsSaysHealthy)
}

// A paused page and a background tab do not probe the node, even while a request hangs.
func TestUnwatchedPageDoesNotProbe(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	tabs := map[string]browserTab{}
	for name, jsStopWatching := range map[string]string{
		"paused page": `document.getElementById("pause").click()`, "background tab": jsToggleBackground,
	} {
		b := openTab(t, s)
		b.Visit("/ui/events?kind=grant&prefix=idle/") // gets no pushes
		b.WaitUntil(jsPageReady)
		evalJS[bool](b, `window.requests = 0, window.seconds = 0, window.fetch = () => {
			if (requests++ === 0) `+jsStopWatching+`, setInterval(() => seconds++, 1000);
			return new Promise(() => {});
		}, document.dispatchEvent(new Event("visibilitychange"))`)
		tabs[name] = b
	}
	for name, b := range tabs {
		b.WaitUntil("seconds >= 5") // a probe is due after 4
		if n := evalJS[int](b, "requests - 1"); n != 0 {
			t.Errorf("a %s made %d more requests", name, n)
		}
	}
}

// On a slow link the probes fail although the node responds. A push must not abort the request for the page.
func TestSlowLinkStillUpdates(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	b := openTab(t, s)
	b.Visit("/ui/events?kind=grant&prefix=p/") // gets a push only for a grant
	b.WaitUntil(jsPageReady)
	evalJS[bool](b, `window.realFetch = fetch, window.fetch = (url, options) => {
		if (url !== location.href) return Promise.reject(new TypeError("timed out"));
		options.signal.onabort = () => window.aborted = true;
		return new Promise((done) => window.respond = () => { window.respond = null; done(realFetch(url, options)) });
	}, true`)
	b.WaitUntil(jsSaysStale)
	s.hold("p/k", time.Hour)
	evalJS[bool](b, `setTimeout(() => respond(), 1500), true`) // after the push
	b.WaitUntil(`window.aborted || !` + jsSaysStale)
	if evalJS[bool](b, "!!window.aborted") {
		t.Error("a push has aborted the request")
	}
}
