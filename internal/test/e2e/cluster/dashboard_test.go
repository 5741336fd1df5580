//go:build linux

package cluster

import (
	"net/url"
	"testing"

	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"
	"holdfast/wire"
)

const (
	jsPageState  = "document.getElementById('pill').dataset.state"
	jsPageIsLive = jsPageState + " === 'live'"
)

// The active node is killed while dashboards are open. Its page reports the lost connection and
// links to the other nodes. The page of the standby that takes over updates by itself and shows the
// same locks.
func TestDashboardThroughAFailover(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	s := startCluster(t, 3)
	n1, n2 := s.nodes[0], s.nodes[1]
	const key = "nightly/report <b>"
	n1.expectStatus(n1.mustDial(), harness.Try(key, longLease), wire.StatusGranted)
	s.awaitReplicated(n1)

	page := "/ui/lock?key=" + url.QueryEscape(key)
	first, second := browsertest.Open(t, n1.url()), browsertest.Open(t, n2.url())
	second.Visit(page)
	second.WaitUntil(jsPageIsLive + " && document.getElementById('replica').innerText.includes('Active: n1')")
	first.Visit(page)
	first.WaitUntil(jsPageIsLive)
	if n := browsertest.Eval[int](first, "document.querySelectorAll('a.danger').length"); n != 1 {
		t.Errorf("the active node shows %d force-release buttons", n)
	}

	n1.kill()
	first.WaitUntil(jsPageState + " === 'lost' && !document.getElementById('elsewhere').hidden")
	first.MustShow("held")
	if text := browsertest.Eval[string](first, "document.getElementById('elsewhere').innerText"); text != "n1 is unreachable. Open this page on n2, n3" {
		t.Errorf("the page of a node that is gone says %q", text)
	}
	second.WaitUntil("document.getElementById('self').innerText.includes('active') && document.getElementById('replica').innerText === ''")
	second.WaitUntil("document.querySelectorAll('a.danger').length === 1")

	first.LoadExpecting(page, browsertest.Click("#elsewhere a")) // the first link is the next node by rank
	first.WaitUntil(jsPageIsLive + " && document.getElementById('self').innerText.includes('n2')")
	first.MustShow(key, "Held by 1")

	// A page reconnects by itself when its node restarts.
	third := browsertest.Open(t, s.nodes[2].url())
	third.Visit("/")
	third.WaitUntil(jsPageIsLive)
	s.nodes[2].kill()
	third.WaitUntil(jsPageState + " === 'lost'")
	s.nodes[2].start()
	third.WaitUntil(jsPageIsLive + " && document.getElementById('elsewhere').hidden")
	for _, tab := range []*browsertest.Tab{first, second, third} {
		tab.IgnoreErrors("WebSocket")
		tab.IgnoreErrors("net::ERR_") // requests to the killed nodes
	}
}
