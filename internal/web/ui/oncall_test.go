package ui_test

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/node/history"
	"holdfast/internal/web"
)

// createDeadlock makes two owners wait for each other, on the keys "mine/a" and prefix+"b".
func (s *fixture) createDeadlock(one, other, prefix string) {
	for _, r := range [][2]string{{one, "mine/a"}, {other, prefix + "b"}, {one, prefix + "b"}, {other, "mine/a"}} {
		s.waiterSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(r[1]), Lease: time.Hour, Origin: &locks.Origin{Owner: r[0]}}})
	}
}

// addHistory records an expired hold and a timeout for each key.
func (s *fixture) addHistory(keys ...string) {
	var b history.Batch
	for _, key := range keys {
		end := locks.Ending{Key: []byte(key), Origin: &locks.Origin{Owner: "worker-1"}, At: s.node.Now(), Waited: time.Minute, Reason: locks.ByTimeout}
		b.Add(&end)
		end.Token, end.Held, end.Reason = 123456789, time.Minute, locks.ByExpiry
		b.Add(&end)
	}
	s.node.History().Add(b)
}

func TestOnCallPagesRespectPrefixes(t *testing.T) {
	t.Parallel()
	s := newFixture(t, func(c *web.Config) {
		c.Auth = auth.NewGuard([]auth.Token{
			{Name: "some", Hash: auth.HashOf([]byte("some")), Scope: auth.Read, Prefixes: []string{"mine/"}},
			{Name: "all", Hash: auth.HashOf([]byte("all")), Scope: auth.Operate},
		})
	})
	s.createDeadlock("worker-1", "worker-2", "secret/")
	s.addHistory("mine/a", "secret/c")
	events, err := s.node.Feed().Subscribe(feed.Filter{Types: []feed.Type{feed.Deadlock}})
	if err != nil {
		t.Fatal(err)
	}
	defer events.Close()
	var watcher sync.WaitGroup
	watcher.Go(func() { s.node.WatchQueues(t.Context()) })
	t.Cleanup(watcher.Wait)
	if _, err := events.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	for path, hidden := range map[string][]string{
		"/":                       {"secret/c", "suspected deadlock"},
		"/ui/history":             {"secret/c", "123456789"},
		"/ui/owner?name=worker-1": {"secret/b", "secret/c"},
		"/ui/owner?name=worker-2": {"secret/b"},
		"/ui/deadlocks":           {"secret/b"},
		"/ui/events":              {"secret/b"},
	} {
		for _, caller := range []string{"all", "some"} {
			res, body := doRequest(t, s, "GET", path, nil, "X-Holdfast-Auth", caller)
			for _, text := range hidden {
				if shown := strings.Contains(body, text); res.StatusCode != 200 || shown != (caller == "all") {
					t.Errorf("%s as %s: status %d, %q shown: %v", path, caller, res.StatusCode, text, shown)
				}
			}
		}
	}
}

func TestLinks(t *testing.T) {
	s := newFixture(t, func(c *web.Config) {
		c.UI.Members = func() []node.Member { // as in deploy/docker-compose.yml
			return []node.Member{{Name: "n2", Alive: true, HTTP: []string{"http://n2:7621", "http://localhost:7631"}}}
		}
	})
	for range 11 {
		s.addHistory("k")
	}
	for path, want := range map[string]string{
		"/":                           `href="http://localhost:7631/"`,
		"/ui/clients":                 `href="/ui/owner?name=cron%40db-2"`,
		"/ui/lock?key=k":              `href="/ui/history?cursor=`,
		"/ui/history?since=yesterday": "is not an age",
	} {
		if _, body := doRequest(t, s, "GET", path, nil); !strings.Contains(body, want) || strings.Contains(body, `href="http://n2`) {
			t.Errorf("%s lacks %s, or links to a container's name", path, want)
		}
	}
}

func TestUnknownOwner(t *testing.T) {
	t.Parallel()
	s := newFixture(t, func(c *web.Config) {
		c.Auth = auth.NewGuard([]auth.Token{
			{Name: "some", Hash: auth.HashOf([]byte("some")), Scope: auth.Read, Prefixes: []string{"mine/"}},
			{Name: "all", Hash: auth.HashOf([]byte("all")), Scope: auth.Read},
		})
	})
	for _, r := range [][2]string{
		{"job-holder", "mine/pool"}, {"job-second", "mine/pool"}, {"job-<b>waiter", "mine/pool"}, {"job-hidden", "secret/pool"},
	} {
		s.waiterSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(r[1]), Slots: 2, Lease: time.Hour, Origin: &locks.Origin{Owner: r[0]}}})
	}
	s.addHistory("secret/c")
	notice := regexp.MustCompile(`(?s)id="unknown-owner".*?</p>`)
	tags := regexp.MustCompile(`^[^>]*>|<[^>]*>`)
	for _, c := range []struct{ caller, name, want string }{
		{"all", "job", "job-&lt;b&gt;waiter, job-hidden, job-holder, job-second"},
		{"some", "job", "job-&lt;b&gt;waiter, job-holder, job-second"},
		{"all", "zebra", "none similar"},
		{"all", "job-<b>waiter", "known"},
		{"all", "job-hidden", "known"},
		{"some", "job-hidden", "none similar"},
		{"all", "worker-1", "known"}, // only in the history
		{"all", "wroker-1", "worker-1"},
		{"some", "worker-1", "none similar"},
		{"some", "wroker-1", "none similar"},
		{"all", "cron@db-2", "known"}, // only connected
		{"all", "cron", "cron@db-2"},
		{"some", "cron@db-2", "none similar"},
		{"some", "cron", "none similar"},
	} {
		for _, page := range []string{"/ui/owner?name=", "/ui/locks?owner=", "/ui/history?owner="} {
			res, body := doRequest(t, s, "GET", page+url.QueryEscape(c.name), nil, "X-Holdfast-Auth", c.caller)
			got := "known"
			if text := tags.ReplaceAllString(notice.FindString(body), ""); text != "" {
				_, similar, _ := strings.Cut(text, "Similar labels:")
				got = cmp.Or(strings.TrimSpace(similar), "none similar")
			}
			if res.StatusCode != 200 || got != c.want {
				t.Errorf("%s%s as %s: status %d, %q, want %q", page, c.name, c.caller, res.StatusCode, got, c.want)
			}
		}
	}
}

func TestElectionsNeedNoAttention(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	for _, key := range []string{"election/scheduler", "election/scheduler", "stuck-deploy", "stuck-deploy"} {
		s.waiterSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(key), Lease: time.Hour}})
	}
	_, body := doRequest(t, s, "GET", "/", nil)
	rankings, _, _ := strings.Cut(body, "Why is my job stuck?")
	if strings.Contains(rankings, "scheduler") || !strings.Contains(rankings, "stuck-deploy") {
		t.Errorf("the tiles and rankings must have only the stuck key:\n%s", rankings)
	}
}
