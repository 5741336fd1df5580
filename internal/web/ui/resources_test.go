package ui_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"holdfast/internal/locks"
	"holdfast/internal/web/browsertest"
)

// addLab adds the pool "lab" with a resource in each state, and waiters.
func (s *fixture) addLab() {
	do := func(owner string, op locks.Op, resource, reason string) {
		session := s.node.Open(locks.Origin{Owner: owner, Remote: "10.0.5.1:40000", Transport: "native"}, tokenSink{tokens: s.tokensByKey})
		session.Do([]locks.Command{{Op: op, Key: []byte("lab"), Resource: []byte(resource), Resources: []string{resource}, Value: []byte(reason), Lease: time.Hour}})
	}
	for _, name := range []string{"iphone-1", "old", "pixel-2", hostileKeys[0], "pixel-1"} {
		do("admin", locks.OpAddResources, name, "")
	}
	do("ci/17", locks.OpAcquire, "old", "")
	do("ci/18", locks.OpAcquire, "pixel-1", "")
	do("admin", locks.OpRemoveResources, "old", "")
	do("ann", locks.OpDisable, "pixel-2", "new <b>battery</b>")
	do("ci/19", locks.OpAcquire, "pixel-2", "")
	do("ci/20", locks.OpAcquire, "pixel-*", "")
}

func TestPagesTellTheTruthAboutAPool(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	s.addLab()
	for path, texts := range map[string][]string{
		"/ui/lock?key=lab": {
			"pool 2 free, 2 held, 1 disabled", "iphone-1free Disable…", "pixel-1held by ci/18 lease left", "removed: it goes when its holder is done pixel-1",
			"pixel-2disabled new", "by ann at", "ci/20resource pixel-*", "disable: pixel-2",
		},
		"/ui/locks":            {"2 free, 2 held, 1 disabled"},
		"/ui/owner?name=ci/19": {"It waits for lab", "is disabled: new"},
		"/ui/owner?name=ci/20": {"It needs a resource that matches", "ci/18", "resource pixel-1"},
		"/ui/force?key=lab&token=" + tokenOf(s, "lab"): {"resource pixel-1", "Next waiterci/20"},
	} {
		got := s.textOf(t, path)
		for _, want := range texts {
			if !strings.Contains(got, want) {
				t.Errorf("%s lacks %q: %.2000s", path, want, got)
			}
		}
	}
}

func TestDisableAndEnableOnAPhone(t *testing.T) {
	s := newFixture(t, nil)
	s.addLab()
	b := openTab(t, s)
	b.Run(chromedp.EmulateViewport(390, 1400))
	b.Visit("/ui/lock?key=lab")
	b.MustShow(hostileKeys[0], "new <b>battery</b>")
	b.checkAccessibility("a pool")
	b.saveScreenshot("pool-phone")
	if hidden := evalJS[int](b, `(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)(document.querySelector("[data-list=resources]"))`); hidden > 0 {
		t.Errorf("%d pixels of the resources are out of sight", hidden)
	}
	b.Load(browsertest.Click("a[href$='resource=iphone-1']"))
	b.checkAccessibility("the form of a resource")
	b.LoadExpecting("/ui/lock?key=lab", browsertest.Fill("input[name=reason]", "cracked screen"), browsertest.Click("form.act button"))
	b.MustShow("cracked screen", "1 free, 2 held, 2 disabled")

	b.Load(browsertest.Click("a[href$='resource=iphone-1']"))
	oldForm := url.Values{"key": {"lab"}, "resource": {"iphone-1"}, "disabling": {evalJS[string](b, "document.querySelector('input[name=disabling]').value")}}
	b.LoadExpecting("/ui/lock?key=lab", browsertest.Click("form.act button"))
	b.MustShow("2 free, 2 held, 1 disabled")

	for reason, want := range map[string]int{" ": http.StatusBadRequest, "again": http.StatusSeeOther} {
		if resp, body := doRequest(t, s, "POST", "/ui/resource", url.Values{"key": {"lab"}, "resource": {"iphone-1"}, "reason": {reason}}); resp.StatusCode != want {
			t.Errorf("the reason %q: %d %s", reason, resp.StatusCode, body)
		}
	}
	doRequest(t, s, "POST", "/ui/resource", oldForm)
	if got := s.textOf(t, "/ui/lock?key=lab"); !strings.Contains(got, "iphone-1disabled again") {
		t.Errorf("an old form has undone a later disable: %.2000s", got)
	}
}
