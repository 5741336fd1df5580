package ui_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web"
	"holdfast/internal/web/browsertest"
)

// delayFirstPost moves s behind a front that withholds the response to the first POST until the browser gives it up.
// A request for /first-post returns once the node has handled that POST.
func delayFirstPost(t *testing.T, s *fixture) {
	var delayed atomic.Bool
	handled := make(chan struct{})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/first-post":
			select {
			case <-handled:
			case <-r.Context().Done():
			}
		case r.Method == http.MethodPost && delayed.CompareAndSwap(false, true):
			s.handler.ServeHTTP(httptest.NewRecorder(), r)
			close(handled)
			<-r.Context().Done()
		default:
			s.handler.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(func() { front.CloseClientConnections(); front.Close() })
	s.url = front.URL
}

// The browser drops the response to the first click, and shows that to the second.
func TestDoubleClickIsOneSuccess(t *testing.T) {
	for action, want := range map[string]string{"force": "build-7.example/412", "remove": "worker-1"} {
		t.Run(action, func(t *testing.T) {
			s := newFixture(t, nil)
			s.hold("k", time.Hour)
			s.addWaiters("k", 2, 0)
			delayFirstPost(t, s)
			b := openTab(t, s)
			b.Visit("/ui/lock?key=k")
			b.Load(browsertest.Click("a[href^='/ui/" + action + "']"))
			if action == "force" {
				b.Run(browsertest.Fill("input[name=typed]", "k"))
			}
			b.Run(browsertest.Fill("input[name=reason]", "stuck"))
			evalJS[bool](b, `{
				const button = document.querySelector("button.danger");
				button.addEventListener("click", () => fetch("/first-post").then(() => button.click()), { once: true });
			}; true`)
			b.Run(browsertest.Click("button.danger"), chromedp.WaitVisible(chromedp.CSS(".flash"))) // Load would report the dropped response
			if banner := evalJS[string](b, "document.querySelector('.flash.good')?.innerText ?? ''"); !strings.Contains(banner, want) {
				t.Errorf("the banner is %q on:\n%s", banner, b.Text())
			}
			b.MustShow("Waiters: 1", "repeated")
			b.saveScreenshot("done-" + action)
		})
	}
}

func TestBannerNeedsAnEventAndNamesItsHold(t *testing.T) {
	s := newFixture(t, nil)
	s.hold("k", time.Hour)
	s.addWaiters("k", 2, 0)
	token := tokenOf(s, "k")
	bannerAt := func(path string) string {
		_, body := doRequest(t, s, "GET", path, nil)
		_, banner, _ := strings.Cut(body, `class="flash good"`)
		banner, _, _ = strings.Cut(banner, "</p>")
		return banner
	}
	force := func(reason string) *http.Response {
		resp, _ := doRequest(t, s, "POST", "/ui/force", url.Values{"key": {"k"}, "token": {token}, "typed": {"k"}, "reason": {reason}})
		return resp
	}
	if banner := bannerAt("/ui/lock?key=k&done=forced&token=" + token); banner != "" {
		t.Errorf("before the release: %s", banner)
	}
	done := force("stuck").Header.Get("Location")
	if banner := bannerAt(done); !strings.Contains(banner, token) || !strings.Contains(banner, "build-7") {
		t.Errorf("after the release: %s", banner)
	}
	for _, query := range []string{"key=k&done=forced", "key=k&done=forced&token=8", "key=k&done=removed&ticket=" + waiterTicket(2), "key=other&done=forced&token=" + token} {
		if banner := bannerAt("/ui/lock?" + query); banner != "" {
			t.Errorf("%s: %s", query, banner)
		}
	}
	if resp := force("another operator"); resp.Header.Get("Location") != done {
		t.Errorf("another form for the same hold: %s", resp.Status)
	}
}

// waiterTicket returns the ticket that addWaiters gives worker-n.
func waiterTicket(n int) string { return fmt.Sprintf("%x", fmt.Sprintf("%016d", n)) }

// The result depends on the hold or wait, and neither on later actions nor on the node's role.
func TestFormSentAgainHasATrueResult(t *testing.T) {
	var isStandby atomic.Bool
	s := newFixture(t, func(c *web.Config) {
		c.UI.Active = func() node.ActiveNode { return node.ActiveNode{Here: !isStandby.Load()} }
	})
	s.hold("k", time.Hour)
	s.hold("released", time.Hour)
	s.hold("held", time.Hour)
	s.addWaiters("k", 4, 0)
	s.holderSession.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("released"), Token: s.tokensByKey["released"]}})
	submit := func(action, key, field, id string) string {
		resp, body := doRequest(t, s, "POST", "/ui/"+action, url.Values{"key": {key}, field: {id}, "typed": {key}, "reason": {"stuck"}})
		if resp.StatusCode == http.StatusSeeOther {
			_, body = doRequest(t, s, "GET", resp.Header.Get("Location"), nil)
		} else if strings.Contains(body, `class="act"`) || !strings.Contains(body, `href="/ui/lock?key=`+key+`"`) {
			t.Errorf("%s %s: the refusal has a form, or no link to the key", action, id)
		}
		return body
	}
	cases := []struct{ action, key, field, id, want string }{
		{"force", "k", "token", tokenOf(s, "k"), "which was held by"},
		{"remove", "k", "ticket", waiterTicket(3), "Removed a waiter at"},
		{"remove", "k", "ticket", waiterTicket(1), "it has been granted. Nothing was changed."},
		{"force", "released", "token", tokenOf(s, "released"), "it released the lock at"},
		{"force", "k", "token", "8", "the outcome is unknown"},
		{"remove", "k", "ticket", waiterTicket(9), "the outcome is unknown"},
	}
	for round := range 3 {
		isStandby.Store(round == 2)
		for _, c := range cases {
			if body := submit(c.action, c.key, c.field, c.id); !strings.Contains(body, c.want) {
				t.Errorf("round %d, %+v:\n%s", round, c, body)
			}
		}
	}
	if body := submit("force", "held", "token", tokenOf(s, "held")); !strings.Contains(body, "it may still take effect") {
		t.Errorf("a standby knows the outcome for a hold that goes on:\n%s", body)
	}
	if v, _, _ := s.node.View([]byte("k"), 1, 9); v.Holders[0].Origin.Owner != "worker-1" || v.WaitersTotal != 2 {
		t.Errorf("the key is %+v", v)
	}
}

// A client may wait again with the ticket of a removed wait. That removal is not the result for its second wait.
func TestEarlierRemovalIsNotTheResultForAReusedTicket(t *testing.T) {
	var isStandby atomic.Bool
	s := newFixture(t, func(c *web.Config) {
		c.UI.Active = func() node.ActiveNode { return node.ActiveNode{Here: !isStandby.Load()} }
	})
	remove := func() (status int) {
		resp, _ := doRequest(t, s, "POST", "/ui/remove", url.Values{"key": {"k"}, "ticket": {waiterTicket(1)}, "reason": {"stuck"}})
		return resp.StatusCode
	}
	s.hold("k", time.Hour)
	s.addWaiters("k", 1, 0)
	if status := remove(); status != http.StatusSeeOther {
		t.Fatalf("the first removal: %d", status)
	}
	s.addWaiters("k", 1, 0)
	isStandby.Store(true)
	if status := remove(); status != http.StatusConflict {
		t.Errorf("a standby, while the ticket waits again: %d", status)
	}
	isStandby.Store(false)
	s.holderSession.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("k"), Token: s.tokensByKey["k"]}})
	if status := remove(); status != http.StatusConflict {
		t.Errorf("once the second wait has been granted: %d", status)
	}
}

func TestSignInDuringAFormLeadsToTheKey(t *testing.T) {
	s := newFixture(t, func(c *web.Config) { c.Auth = auth.NewGuard(nil) })
	for _, path := range []string{"/ui/force?key=a%26b&token=8", "/ui/remove?key=a%26b&ticket=" + waiterTicket(1)} {
		for _, method := range []string{"GET", "POST"} {
			if _, body := doRequest(t, s, method, path, nil); !strings.Contains(body, `name="back" value="/ui/lock?key=a%26b"`) {
				t.Errorf("%s %s:\n%s", method, path, body)
			}
		}
	}
}

func TestPhoneShowsTheLeaseInLists(t *testing.T) {
	s := newFixture(t, nil)
	s.hold("deploy/service-with-a-long-name", 90*time.Minute+30*time.Second)
	s.addWaiters("deploy/service-with-a-long-name", 12, 0)
	b := openTab(t, s, chromedp.EmulateViewport(390, 800))
	for name, path := range map[string]string{"keys": "/ui/locks", "owner": "/ui/owner?name=build-7.example/412"} {
		b.Visit(path)
		const visible = `[...document.querySelectorAll("table td")].some(c => /1h ?30/.test(c.innerText) && c.offsetWidth > 0 && c.getBoundingClientRect().right <= innerWidth)`
		if !evalJS[bool](b, visible) {
			t.Errorf("%s hides the lease:\n%s", path, b.Text())
		}
		b.saveScreenshot("phone-lease-" + name)
	}
}

func TestForceFormShowsTheValue(t *testing.T) {
	s := newFixture(t, nil)
	s.holderSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("k"), Value: []byte("debugging until 15:00 <b>")}})
	b := openTab(t, s)
	b.Visit("/ui/force?key=k&token=" + tokenOf(s, "k"))
	b.MustShow("debugging until 15:00 <b>")
	b.saveScreenshot("force-value")
}

func TestEmptyListsSayWhy(t *testing.T) {
	b := openTab(t, newFixture(t, nil))
	b.Visit("/ui/clients?q=nobody")
	b.MustShow("0 open sessions match", "No connections match the filter")
	b.saveScreenshot("clients-no-match")
	b.Visit("/ui/locks?state=free")
	b.MustShow("Unused keys are never listed")
	b.saveScreenshot("keys-free")
}

func TestFirstLockCardKeepsItsDistance(t *testing.T) {
	b := openTab(t, newFixture(t, nil))
	b.Visit("/")
	const gap = `{
		const card = document.getElementById("first-step");
		card.getBoundingClientRect().top - card.previousElementSibling.getBoundingClientRect().bottom;
	}`
	if pixels := evalJS[float64](b, gap); pixels < 8 {
		t.Errorf("the gap is %v px", pixels)
	}
	b.saveScreenshot("first-lock")
}
