package e2e

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/wire"
)

var (
	dashboardKeys = flag.Int("dashboard-keys", 20_000, "how many keys are held while the pages are opened; a tenth as many clients wait")
	strict        = flag.Bool("strict", false, "hold the dashboard's speed against what is promised: on a machine that does nothing else")
)

// opensIn is the time within which a page opens.
const opensIn = 100 * time.Millisecond

func keyNamed(i int) string { return fmt.Sprintf("app/%03d/job-%07d", i%997, i) }

// fill holds keys by twenty clients, and lets waiters queue for every hundredth.
func fill(t *testing.T, addr string, keys, waiters int) {
	t.Helper()
	const owners, perWrite, perConn = 20, 1000, 20_000
	for owner := range owners {
		c := dial(t, addr)
		for at := owner; at < keys; {
			var out []byte
			n := 0
			for ; n < perWrite && at < keys; at += owners {
				r := acquire(keyNamed(at), time.Hour-time.Duration(at%3000)*time.Second, 0)
				out = wire.AppendRequest(out, &r)
				n++
			}
			c.write(out)
			for range n {
				if r := c.next(); r.Status != wire.StatusGranted {
					t.Fatalf("filling the node: %c %s", r.Status, r.Message)
				}
			}
		}
	}
	for from := 0; from < waiters; from += perConn {
		c := dial(t, addr)
		var out []byte
		for w := from; w < min(from+perConn, waiters); w++ {
			r := acquire(keyNamed(w%(1+waiters/100)), time.Minute, 0)
			r.ID = uint32(w + 10)
			out = wire.AppendRequest(out, &r)
		}
		c.write(out)
		c.settle()
	}
}

// opened is how long a page took, and what it said.
func opened(t *testing.T, d *daemon, path string) (took time.Duration, body string) {
	t.Helper()
	r, err := http.NewRequest("GET", d.url+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	answer, err := d.plain.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	b, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %d %v", path, answer.StatusCode, err)
	}
	return time.Since(began), string(b)
}

// crowded are pages and lists of every kind, as somebody opens them.
func crowded() []string {
	pages := []string{
		"/", "/ui/lock?key=" + keyNamed(0), "/ui/events", "/ui/clients", "/ui/clients?sort=holds", "/ui/node",
		"/ui/locks?q=app/07", "/ui/locks?q=*77*", "/ui/locks?q=*job-0000*&sort=lease", "/ui/locks?q=*nothing*",
		"/ui/locks?min_waiters=1&sort=oldest_wait", "/ui/locks?before=end", "/ui/locks?state=held&owner=x&sort=held_for",
	}
	for _, column := range []string{"key", "mode", "owner", "token", "held_for", "lease", "waiters", "oldest_wait"} {
		pages = append(pages, "/ui/locks?sort="+column+"&order=asc", "/ui/locks?sort="+column+"&order=desc")
	}
	return pages
}

var (
	nextPage = regexp.MustCompile(`href="([^"]*)">Next</a>`)
	keyCount = regexp.MustCompile(`<strong class="figure">([\d,]+)</strong>`)
)

// Every page of a node with many keys and waiters opens, counts right, and leads on; with -strict within what is promised.
func TestDashboardOfManyKeys(t *testing.T) {
	d := start(t)
	fill(t, d.native, *dashboardKeys, *dashboardKeys/10)
	const looks = 3
	for _, page := range crowded() {
		var all []time.Duration
		var body string
		for range looks {
			var took time.Duration
			took, body = opened(t, d, page)
			all = append(all, took)
		}
		slices.Sort(all)
		t.Logf("%-56s %6.1f ms, at most %6.1f, %3d KB", page, ms(all[looks/2]), ms(all[looks-1]), len(body)>>10)
		if *strict && all[looks/2] > opensIn {
			t.Errorf("%s opens in %v", page, all[looks/2])
		}
		if strings.HasPrefix(page, "/ui/locks?sort=") {
			if n := keyCount.FindStringSubmatch(body); n == nil || strings.ReplaceAll(n[1], ",", "") != fmt.Sprint(*dashboardKeys) {
				t.Errorf("%s counts %v", page, n)
			}
			to := nextPage.FindStringSubmatch(body)
			if to == nil {
				t.Fatalf("%s leads nowhere", page)
			}
			if _, next := opened(t, d, strings.ReplaceAll(to[1], "&amp;", "&")); !strings.Contains(next, "51–100 of") {
				t.Errorf("%s does not lead to the second page", page)
			}
		}
	}
}

// Locks are served while the dashboard lists many keys. -strict runs long enough for the logged latencies to mean something.
// Periods with and without somebody who looks take turns, and their medians count: what else the machine does meets both.
func TestLocksWhileTheDashboardIsOpen(t *testing.T) {
	d := start(t)
	fill(t, d.native, *dashboardKeys, *dashboardKeys/10)
	for _, load := range []struct {
		pause  time.Duration
		rounds int
	}{{time.Millisecond, 7}, {0, 2}} {
		length := 2 * time.Second
		if !*strict {
			load.rounds, length = 1, 100*time.Millisecond
		}
		var alone, watched periods
		for range load.rounds {
			alone.add(pairs(t, d, length, load.pause))
			stop, stopped := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(stopped)
				look(t, d, stop)
			}()
			watched.add(pairs(t, d, length, load.pause))
			close(stop)
			<-stopped
		}
		before, during := median(alone.p99), median(watched.p99)
		t.Logf("an acquire and its release, %v between two: the slowest hundredth takes %v alone, %v while the dashboard is open (%+.0f %%); medians %v and %v",
			load.pause, before, during, 100*(float64(during)/float64(before)-1), median(alone.p50), median(watched.p50))
	}
}

// periods are what was measured in some, one after the other.
type periods struct{ p50, p99 []time.Duration }

func (p *periods) add(took []time.Duration) {
	slices.Sort(took)
	p.p50, p.p99 = append(p.p50, took[len(took)/2]), append(p.p99, took[len(took)*99/100])
}

func median(all []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(all))
	return sorted[len(sorted)/2]
}

// look opens the list once a second, as an open page does that is kept up to date.
func look(t *testing.T, d *daemon, stop chan struct{}) {
	for {
		opened(t, d, "/ui/locks?sort=held_for&q=*7*")
		select {
		case <-stop:
			return
		case <-time.After(time.Second):
		}
	}
}

// pairs takes and releases locks on a few connections, with a pause after each, and returns how long each pair took.
func pairs(t *testing.T, d *daemon, length, pause time.Duration) (all []time.Duration) {
	const conns = 4
	var mu sync.Mutex
	var group sync.WaitGroup
	for i := range conns {
		c := dial(t, d.native)
		group.Go(func() {
			var took []time.Duration
			for end := time.Now().Add(length); time.Now().Before(end); {
				began := time.Now()
				granted := c.ask(acquire(fmt.Sprint("pair/", i), time.Minute, 0))
				c.ask(release(fmt.Sprint("pair/", i), granted.Token))
				took = append(took, time.Since(began))
				time.Sleep(pause)
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, took...)
		})
	}
	group.Wait()
	return all
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
