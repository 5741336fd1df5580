//go:build linux

package cluster

import (
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

var allExampleFaults = flag.Bool("all-example-faults", false, "run the whole table of TestExamplesUnderFaults")

// shortExampleFaults is the part of the table that runs without -all-example-faults.
var shortExampleFaults = []string{
	"haproxy.cfg/leader frozen", "haproxy.cfg/client briefly disconnected", "nginx.conf/client cancelled", "nginx.conf/acquire duplicated",
}

// nodeFaults maps names to functions that inject a fault and return its repair.
var nodeFaults = map[string]func(g *gateway, n *node) (repair func()){
	"killed": func(_ *gateway, n *node) func() {
		n.kill()
		return n.start
	},
	"frozen": func(_ *gateway, n *node) func() {
		n.pause()
		return n.resume
	},
	"cut off": func(g *gateway, n *node) func() {
		stall := func(stalled bool) {
			for _, peer := range g.nodesExcept(n) {
				a, b := slices.Index(g.nodes, n), slices.Index(g.nodes, peer)
				g.setStalled(a, b, stalled)
				g.setStalled(b, a, stalled)
			}
		}
		stall(true)
		return func() { stall(false) }
	},
	"restarted": func(_ *gateway, n *node) func() {
		n.stop()
		n.start()
		return func() {}
	},
}

// exampleFaults returns the table. Each row starts with a healthy cluster and no clients.
func exampleFaults() map[string]func(*gateway) {
	table := map[string]func(*gateway){
		"client cancelled":            cancelClients,
		"client killed":               killLockScript,
		"acquire duplicated":          duplicateAcquires,
		"client briefly disconnected": disconnectDuringRelease,
		"client disconnected":         disconnectHolders,
		"holder in the background":    suspendHolders,
		"waiter in the background":    suspendWaiters,
	}
	for name, inject := range nodeFaults {
		for i, role := range []string{"leader", "first follower", "second follower"} {
			table[role+" "+name] = func(g *gateway) {
				g.startHolders()
				g.startWaiters()
				leader := g.awaitLeader(g.nodes...)
				repair := inject(g, append([]*node{leader}, g.nodesExcept(leader)...)[i])
				g.expectLocksKept()
				g.finishHolders()
				g.promoteWaiters()
				g.startWaiters()
				repair() // delivers the requests that the fault has delayed
				g.awaitLeader(g.nodes...)
				g.finishHolders()
				g.promoteWaiters()
				g.finishHolders()
			}
		}
	}
	return table
}

// The examples that people copy neither hang, nor claim a lock that they do not hold, nor leave one
// held that they could have released. gateway.await checks the first two all the time.
func TestExamplesUnderFaults(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	ran := 0
	for _, file := range []string{"nginx.conf", "haproxy.cfg"} {
		for fault, run := range exampleFaults() {
			name := fmt.Sprint(file, "/", fault)
			if !*allExampleFaults && !slices.Contains(shortExampleFaults, name) {
				continue
			}
			ran++
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				g := startGateway(t, file, lockScript, longWaitRecipe, browserPage)
				run(g)
				g.expectKeysFree()
			})
		}
	}
	if ran < len(shortExampleFaults) {
		t.Errorf("not all of %q are in the table", shortExampleFaults)
	}
}

func cancelClients(g *gateway) {
	g.startHolders()
	g.startWaiters()
	g.each(func(c *contest) { c.waiter.cancel() })
	g.await("the waiter has left", func(c *contest, k keyState) bool { return hasExited(c.waiter) && len(k.Waiters) == 0 })
	g.each(func(c *contest) { c.holder.cancel() })
	g.await("the holder has left", func(c *contest, k keyState) bool { return hasExited(c.holder) && k.token() == 0 })
	g.expectNoExpiry()
}

// An earlier copy of each waiter's request arrives late, as from a node that was frozen. It replaces
// the pending request, and the waiter has to repeat that.
func duplicateAcquires(g *gateway) {
	g.contests = append(g.contests, &contest{example: cliJob})
	g.startHolders()
	g.startWaiters()
	g.await("a copy has replaced the waiter's request", func(c *contest, k keyState) bool {
		if !k.Waiters[0].Connected {
			return false
		}
		r, err := g.httpClient.PostForm(g.url+"/v1/acquire", url.Values{"key": {c.key}, "lease": {"30"}, "ticket": {k.Waiters[0].Ticket}, "poll": {"0"}})
		if err != nil {
			g.t.Fatal(err)
		}
		r.Body.Close()
		return r.StatusCode == http.StatusAccepted
	})
	g.finishHolders()
	g.promoteWaiters()
	g.finishHolders()
}

func hasExited(c exampleClient) bool {
	_, exited := c.exitCode()
	return exited
}

// only drops the contests of all other examples.
func (g *gateway) only(examples ...example) {
	g.contests = slices.DeleteFunc(g.contests, func(c *contest) bool {
		return !slices.ContainsFunc(examples, func(e example) bool { return e.name == c.name })
	})
}

// lock.sh stops its command and releases even after SIGKILL. The others leave that to the lease.
func killLockScript(g *gateway) {
	g.only(lockScript)
	g.startHolders()
	g.startWaiters()
	script := g.contests[0].holder.(*scriptClient)
	script.signalGroup(syscall.SIGKILL)
	g.promoteWaiters()
	g.finishHolders()
	g.expectNoExpiry()
}

// startHoldersBehindLink starts the holders with a link to the proxy that the test can disturb.
func (g *gateway) startHoldersBehindLink() *proxy {
	direct := g.url
	defer func() { g.url = direct }()
	u, _ := url.Parse(direct)
	link := newProxy(g.t, u.Hostname()+":8081", u.Host)
	g.url = "http://" + link.addr + u.Path
	g.startHolders()
	return link
}

func disconnectDuringRelease(g *gateway) {
	g.only(lockScript, longWaitRecipe) // a closed page cannot retry
	link := g.startHoldersBehindLink()
	g.startWaiters()
	link.setCut(true)
	// Longer than lock.sh's interval between extensions, so that its background process notices the end too.
	defer time.AfterFunc(6*time.Second, func() { link.setCut(false) }).Stop()
	g.finishHolders()
	g.promoteWaiters()
	g.finishHolders()
	g.expectNoExpiry()
}

// The holders' link goes silent. They must stop before their leases expire.
func disconnectHolders(g *gateway) {
	g.only(lockScript, browserPage) // the recipe sends nothing while it holds the lock
	g.lease = "20"
	link := g.startHoldersBehindLink()
	g.startWaiters()
	script, page := g.contests[0].holder, g.contests[1].holder
	for _, d := range link.directions {
		d.configure(true, 0)
	}
	g.promoteWaiters()
	for _, d := range link.directions {
		d.configure(false, 0)
	}
	harness.Poll(g.t, "lock.sh to exit", func() bool { return hasExited(script) })
	if code, _ := script.exitCode(); code != 76 {
		g.t.Errorf("lock.sh exited with %d, want 76", code)
	}
	g.finishHolders()
	g.only(browserPage) // it queues again
	g.contests[0].waiter = page
	g.promoteWaiters()
	g.finishHolders()
}

// A suspended lock.sh keeps the lock for its command, which runs on. A frozen page loses the lock,
// and queues again when it wakes.
func suspendHolders(g *gateway) {
	g.only(lockScript, browserPage) // the recipe would be a paused holder, which only fencing stops
	g.lease = "20"
	g.startHolders()
	g.startWaiters()
	script, page := g.contests[0], g.contests[1]
	g.each(func(c *contest) { c.holder.suspend() })
	g.await("the page's lease has expired", func(*contest, keyState) bool { return holds(page.waiter) })
	g.each(func(c *contest) { c.holder.resume() })
	if !holds(script.holder) {
		g.t.Fatal("the command of lock.sh has ended")
	}
	page.holder, page.waiter = page.waiter, page.holder
	g.await("a client waits", func(_ *contest, k keyState) bool { return len(k.Waiters) > 0 })
	g.finishHolders()
	g.promoteWaiters()
	g.finishHolders()
}

// The waiters are granted the locks while suspended, and wake after those grants have ended.
func suspendWaiters(g *gateway) {
	g.startHolders()
	g.lease = "30"
	g.startWaiters()
	g.each(func(c *contest) { c.waiter.suspend() })
	g.finishHolders()
	g.expectKeysFree()
	g.each(func(c *contest) { c.waiter.resume() })
	g.promoteWaiters()
	g.finishHolders()
}

// One URL is enough: through nginx, holders keep their locks across a rolling restart and a killed leader.
func TestLocksSurviveBehindOneURL(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	g := startGateway(t, "nginx.conf", cliJob, lockScript, browserPage)
	g.lease = "60"
	g.startHolders()
	for _, n := range g.nodes {
		n.stop()
		for range g.nodes { // so that nginx tries the stopped node
			r, err := g.httpClient.Get(g.url + "/livez")
			if err != nil || r.StatusCode != http.StatusOK {
				t.Fatalf("while %s is down: %v, %v", n.name, r, err)
			}
			r.Body.Close()
		}
		g.startStoppedNodes()
	}
	g.awaitLeader(g.nodes...).kill()
	g.expectLocksKept()
	g.finishHolders()
	g.expectKeysFree()
	g.expectNoExpiry()
}

// HAProxy ends a request that waits at a frozen node, also for a client that has no timeout.
func TestHAProxyLeavesAFrozenNode(t *testing.T) {
	harness.FullTier(t)
	t.Parallel()
	g := startGateway(t, "haproxy.cfg")
	acquire := func() (status int, err error) { // its timeout is shorter than any of HAProxy's and the node's
		r, err := g.httpClient.PostForm(g.url+"/v1/acquire", url.Values{"key": {"job"}, "lease": {"300"}})
		if err != nil {
			return 0, err
		}
		r.Body.Close()
		return r.StatusCode, nil
	}
	if status, err := acquire(); status != http.StatusOK {
		t.Fatalf("the first acquire: status %d, %v", status, err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := acquire()
		ended <- err
	}()
	harness.Poll(t, "a waiter", func() bool {
		k, _ := g.lookUp("job")
		return len(k.Waiters) == 1
	})
	for _, n := range g.nodes { // a standby that forwards the request would end it by itself
		n.pause()
	}
	if err := <-ended; os.IsTimeout(err) {
		t.Error(err)
	}
}
