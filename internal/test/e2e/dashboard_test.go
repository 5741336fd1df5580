package e2e

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

var (
	dashboardKeys = flag.Int("dashboard-keys", 20_000, "how many keys are held while the pages are opened; a tenth as many clients wait")
	strictTiming  = flag.Bool("strict", false, "run one test at a time, and assert the dashboard's documented speed; needs an idle machine")
)

// maxPageLoadTime is the limit on a page's median load time with -strict.
const maxPageLoadTime = 100 * time.Millisecond

func keyName(i int) string { return fmt.Sprintf("app/%03d/job-%07d", i%997, i) }

// populateLocks acquires keys from 20 clients and queues the waiters on the first keys, about 100
// on each.
func populateLocks(t testing.TB, addr string, keys, waiters int) {
	t.Helper()
	const owners, perWrite, perConn = 20, 1000, 20_000
	for owner := range owners {
		c := harness.Dial(t, addr, "")
		for at := owner; at < keys; {
			var out []byte
			n := 0
			for ; n < perWrite && at < keys; at += owners {
				r := harness.Acquire(keyName(at), time.Hour-time.Duration(at%3000)*time.Second)
				out = wire.AppendRequest(out, &r)
				n++
			}
			c.Write(out)
			for range n {
				if r := c.Read(); r.Status != wire.StatusGranted {
					t.Fatalf("filling the node: %c %s", r.Status, r.Message)
				}
			}
		}
	}
	for from := 0; from < waiters; from += perConn {
		c := harness.Dial(t, addr, "")
		var out []byte
		for w := from; w < min(from+perConn, waiters); w++ {
			r := harness.Acquire(keyName(w%(1+waiters/100)), time.Minute)
			r.ID = uint32(w + 10)
			out = wire.AppendRequest(out, &r)
		}
		c.Write(out)
		c.Ping()
	}
}

// loadPage fetches a dashboard page and returns the load time and the body.
func loadPage(t testing.TB, d *daemon, path string) (took time.Duration, body string) {
	t.Helper()
	r, err := http.NewRequest("GET", d.baseURL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	resp, err := d.plainTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %d %v", path, resp.StatusCode, err)
	}
	return time.Since(began), string(b)
}

// dashboardPaths returns the paths of the dashboard's pages, with a range of filters and sort
// orders.
func dashboardPaths() []string {
	pages := []string{
		"/", "/ui/lock?key=" + keyName(0), "/ui/events", "/ui/clients", "/ui/clients?sort=holds", "/ui/node",
		"/ui/locks?q=app/07", "/ui/locks?q=*77*", "/ui/locks?q=*job-0000*&sort=lease", "/ui/locks?q=*nothing*",
		"/ui/locks?min_waiters=1&sort=oldest_wait", "/ui/locks?before=end", "/ui/locks?state=held&owner=x&sort=held_for",
	}
	for _, column := range []string{"key", "mode", "owner", "token", "held_for", "lease", "waiters", "oldest_wait"} {
		pages = append(pages, "/ui/locks?sort="+column+"&order=asc", "/ui/locks?sort="+column+"&order=desc")
	}
	return pages
}

var (
	nextLinkPattern = regexp.MustCompile(`href="([^"]*)">Next</a>`)
	keyCountPattern = regexp.MustCompile(`<strong class="figure">([\d,]+)</strong>`)
)

// On a node with many keys and waiters, every page loads, and sorted lists show the right count and
// link to their second page. -strict also checks the load time.
func TestDashboardWithManyKeys(t *testing.T) {
	t.Parallel()
	d := startDaemon(t)
	populateLocks(t, d.nativeAddr, *dashboardKeys, *dashboardKeys/10)
	const loads = 3
	for _, page := range dashboardPaths() {
		var all []time.Duration
		var body string
		for range loads {
			var took time.Duration
			took, body = loadPage(t, d, page)
			all = append(all, took)
		}
		slices.Sort(all)
		t.Logf("%-56s %6.1f ms, at most %6.1f, %3d KB", page, toMilliseconds(all[loads/2]), toMilliseconds(all[loads-1]), len(body)>>10)
		if *strictTiming && all[loads/2] > maxPageLoadTime {
			t.Errorf("%s opens in %v", page, all[loads/2])
		}
		if strings.HasPrefix(page, "/ui/locks?sort=") {
			if n := keyCountPattern.FindStringSubmatch(body); n == nil || strings.ReplaceAll(n[1], ",", "") != fmt.Sprint(*dashboardKeys) {
				t.Errorf("%s counts %v", page, n)
			}
			to := nextLinkPattern.FindStringSubmatch(body)
			if to == nil {
				t.Fatalf("%s leads nowhere", page)
			}
			if _, next := loadPage(t, d, strings.ReplaceAll(to[1], "&amp;", "&")); !strings.Contains(next, "51–100 of") {
				t.Errorf("%s does not lead to the second page", page)
			}
		}
	}
}

func toMilliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
