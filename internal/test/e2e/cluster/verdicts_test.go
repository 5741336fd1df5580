//go:build linux

package cluster

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"
	"holdfast/wire"
)

// startContendedRaft returns a Raft cluster in which the key "k" has a holder and a waiter. Its
// leader serves for long enough without a quorum to accept one more request.
func startContendedRaft(t *testing.T, env ...string) (*testCluster, *node) {
	s, leader := startRaft(t, 3, append(env, "HOLDFAST_SUSPICION=3s")...)
	leader.expectStatus(leader.mustDial(), harness.Try("k", longLease), wire.StatusGranted)
	waiter := leader.newJob("next")
	waiter.pendingAcquires.Go(func() { waiter.Acquire(t.Context(), "k") })
	leader.awaitBody("/v1/lock?key=k", `"next"`)
	return s, leader
}

func (s *testCluster) pauseAllExcept(leader *node) {
	for _, n := range s.nodesExcept(leader) {
		n.pause()
		s.t.Cleanup(n.resume)
	}
}

// A leader that loses its quorum has the action in its log, where it may still commit.
func TestDashboardActionWithoutQuorumHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"force", "remove"} {
		t.Run(action, func(t *testing.T) {
			s, leader := startContendedRaft(t)
			tab := browsertest.Open(t, leader.url())
			tab.Visit("/ui/lock?key=k")
			tab.Load(browsertest.Click("a[href^='/ui/" + action + "']"))
			if action == "force" {
				tab.Run(browsertest.Fill("input[name=typed]", "k"))
			}
			tab.Run(browsertest.Fill("input[name=reason]", "stuck"))
			s.pauseAllExcept(leader)
			tab.Load(browsertest.Click("button.danger"))
			tab.MustShow("the outcome is unknown")
			if text := tab.Text(); strings.Contains(text, "Nothing was changed") || browsertest.Eval[bool](tab, "!!document.querySelector('form.act')") {
				t.Errorf("the page has a verdict or a form:\n%s", text)
			}
			saveScreenshots(tab, "unknown")
			tab.IgnoreErrors("status of 503")
		})
	}
}

// The browser sends the same form to a leader without a quorum, to that node after its step-down, and
// again after another action.
func TestForceFormSentAgainAcrossAStepDown(t *testing.T) {
	t.Parallel()
	s, leader := startContendedRaft(t)
	leader.expectStatus(leader.mustDial(), harness.Try("other", longLease), wire.StatusGranted)
	openForm := func(n *node, key string) *browsertest.Tab {
		tab := browsertest.Open(t, n.url())
		tab.Visit("/ui/lock?key=" + key)
		tab.Load(browsertest.Click("a[href^='/ui/force']"))
		tab.Run(browsertest.Fill("input[name=typed]", key), browsertest.Fill("input[name=reason]", "stuck"))
		return tab
	}
	tab := openForm(leader, "k")
	s.pauseAllExcept(leader)
	tab.Load(browsertest.Click("button.danger"))
	tab.MustShow("Outcome unknown")
	leader.awaitRole("joining")
	tab.Load(chromedp.Reload())
	tab.MustShow("Outcome unknown", "Only the active node", "it may still take effect")
	saveScreenshots(tab, "stepped-down")

	// With one peer back, a new leader needs the old one's vote, so it has the release in its log.
	peer := s.nodesExcept(leader)[0]
	peer.resume()
	leader.awaitBody("/v1/history?key=k&local=1", `"forced"`)
	other := openForm(s.awaitLeader(leader, peer), "other")
	other.Load(browsertest.Click("button.danger"))
	other.MustShow("Force-released")
	tab.Load(chromedp.Reload())
	tab.MustShow("Force-released", "which was held by raw")
	if text := tab.Text(); strings.Contains(text, "Nothing was changed") || browsertest.Eval[bool](tab, "!!document.querySelector('form.act')") {
		t.Errorf("the page denies the release, or has a form:\n%s", text)
	}
	saveScreenshots(tab, "reloaded")
	tab.IgnoreErrors("status of 503")
	tab.IgnoreErrors("status of 409")
}

func TestCommandWithoutQuorumHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"force-release", "remove-waiter"} {
		t.Run(command, func(t *testing.T) {
			s, leader := startContendedRaft(t)
			// The command reads the key first, which needs the quorum.
			pause := sync.OnceFunc(func() { s.pauseAllExcept(leader) })
			front := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
				if r.In.Method == http.MethodPost {
					pause()
				}
				r.SetURL(&url.URL{Scheme: "http", Host: leader.host + ":" + httpPort})
			}})
			defer front.Close()
			out, err := cliCommand(timeoutContext(t), command, "k", "--reason", "stuck", "--yes", "--http", front.URL).CombinedOutput()
			if err == nil || !strings.Contains(string(out), "the outcome is unknown") {
				t.Errorf("%v:\n%s", err, out)
			}
		})
	}
}

// The client must not be told to repeat the request, which could undo a later disable.
func TestEnableWithoutQuorumHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	s, leader := startRaft(t, 3, "HOLDFAST_SUSPICION=3s")
	leader.awaitBody("/v1/cluster", `"in_force":5`)
	leader.callAPI("/v1/pool/add", map[string]any{"key": "lab", "resources": []string{"a"}})
	leader.callAPI("/v1/disable", map[string]any{"key": "lab", "resource": "a", "reason": "broken"})
	s.pauseAllExcept(leader)
	c := newHTTPTransport(leader)
	defer c.close()
	reply, err := c.call(timeoutContext(t), "/v1/enable", map[string]any{"key": "lab", "resource": "a"})
	if !strings.Contains(reply.Detail, "the outcome is unknown") {
		t.Errorf("%+v, %v", reply, err)
	}
}

// History, Help and the forms do not update their contents, but what they say about the nodes.
func TestStillPageFollowsAFailover(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 3)
	tab := browsertest.Open(t, s.nodes[2].url())
	const page, banner = "/ui/history?key=a%26b", "document.getElementById('replica')"
	tab.Visit(page)
	tab.WaitUntil(banner + ".innerText.includes('Active: n1')")
	s.nodes[0].kill()
	tab.WaitUntil(banner + ".innerText.includes('Active: n2')")
	if link := browsertest.Eval[string](tab, banner+".querySelector('a').href"); link != s.nodes[1].url()+page {
		t.Errorf("the link to the active node is %s", link)
	}
	saveScreenshots(tab, "history")
}

// The active node runs the action, but the standby serves the key's page with the confirmation.
func TestStandbyConfirmsAForwardedAction(t *testing.T) {
	t.Parallel()
	s, leader := startContendedRaft(t, "HOLDFAST_HTTP_STANDBY=forward")
	s.awaitReplicated(leader)
	tab := browsertest.Open(t, s.nodesExcept(leader)[0].url())
	tab.Visit("/ui/lock?key=k")
	tab.Load(browsertest.Click("a[href^='/ui/remove']"))
	tab.Load(browsertest.Fill("input[name=reason]", "stuck"), browsertest.Click("button.danger"))
	tab.WaitUntil("/Removed a waiter .* next/.test(document.querySelector('.flash.good')?.innerText)")
	tab.Load(browsertest.Click("a[href^='/ui/force']"))
	tab.Load(browsertest.Fill("input[name=typed]", "k"), browsertest.Fill("input[name=reason]", "stuck"), browsertest.Click("button.danger"))
	tab.WaitUntil("/Force-released .* held by raw/.test(document.querySelector('.flash.good')?.innerText)")
}
