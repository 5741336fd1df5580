package waitgraph

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
)

// request is an acquire. Keys that begin with "s" are semaphores with two slots.
type request struct {
	owner, key string
	shared     bool
	resize     uint16 // if not 0, the request's own limit
	weight     uint16
}

// tableOf returns a table that has received the requests, one per second, and the time of the last.
func tableOf(requests []request) (t *locks.Table, now locks.Time) {
	var fx locks.Effects
	t = locks.New(locks.DefaultConfig())
	t.Activate(0, 0, &fx)
	t.RaiseVersion(0, locks.MaxVersion, &fx)
	t.Do(0, &locks.Command{Op: locks.OpAttach, Session: 1, Origin: new(locks.Origin)}, &fx)
	for _, r := range requests {
		c := locks.Command{Op: locks.OpAcquire, Session: 1, Key: []byte(r.key), Lease: 24 * time.Hour, Weight: r.weight, Origin: &locks.Origin{Owner: r.owner}}
		if r.resize > 0 {
			c.Slots, c.Resize = r.resize, true
		} else if r.key[0] == 's' {
			c.Slots = 2
		} else if r.shared {
			c.Flags = locks.Shared
		}
		now = now.Add(time.Second)
		t.Do(now, &c, &fx)
	}
	return t, now
}

func scanGraph(t *locks.Table, now locks.Time, owner string) *Graph {
	g := New(now)
	for cursor := t.ScanClaims(0, owner, g.Add); cursor != 0; {
		cursor = t.ScanClaims(cursor, owner, g.Add)
	}
	return g
}

// parseRequests parses requests written as OWNER:KEY, with a trailing * for a shared one and
// /LIMIT for a resize, or /LIMIT#WEIGHT.
func parseRequests(text string) (requests []request) {
	for word := range strings.FieldsSeq(text) {
		word, shared := strings.CutSuffix(word, "*")
		word, weightText, _ := strings.Cut(word, "#")
		weight, _ := strconv.Atoi(weightText)
		word, limit, _ := strings.Cut(word, "/")
		resize, _ := strconv.Atoi(limit)
		owner, key, _ := strings.Cut(word, ":")
		requests = append(requests, request{owner, key, shared, uint16(resize), uint16(weight)})
	}
	return requests
}

func TestDeadlocks(t *testing.T) {
	for _, c := range []struct{ name, script, want string }{
		{"opposite order", "A:x B:y A:y B:x", "[A B] [x y] [{A y} {B x}]"},
		{"a bystander in the queue", "A:x B:y C:y A:y B:x", "[A B] [x y] [{A y} {B x}]"},
		{"a chain", "A:x B:y B:x C:y", ""},
		{"no label", ":x B:y :y B:x", ""},
		{"only for itself", "A:x A:x", ""},
		{"two pools on one key", "A:x B:x A:x B:x", ""},
		{"two readers upgrade", "A:x* B:x* A:x B:x", "[A B] [x] [{A x} {B x}]"},
		{"one of two readers is stuck", "A:x* C:x* B:y B:x A:y", "[A B] [x y] [{A y} {B x}]"},
		{"a reader behind a writer", "A:x* W:x B:y B:x* A:y", "[A B W] [x y] [{A y} {B x} {W x}]"},
		{"a semaphore with a running holder", "A:s C:s B:y B:s A:y", ""},
		{"a semaphore whose holder waits for a running owner", "D:z A:s C:s C:z B:y B:s A:y", ""},
		{"a semaphore whose holders are stuck", "A:s C:s B:y B:s A:y C:y", "[A B C] [s y] [{A y} {B s}]"},
		{"each wants a second slot", "A:s B:s A:s B:s", "[A B] [s] [{A s} {B s}]"},
		{"a lower limit than the holder's", "A:s/4 B:y B:s/1 A:y", "[A B] [s y] [{A y} {B s}]"},
		{"a lower limit that running holders can meet", "A:s/4 C:s/4 D:s/4 B:y B:s/2 A:y", ""},
		{"a lower limit that they cannot", "A:s/4 A:s/4 C:s/4 B:y B:s/2 A:y", "[A B] [s y] [{A y} {B s}]"},
		{"a lower limit, and a holder that waits for a running owner", "D:z A:s/4 C:s/4 C:z B:y B:s/1 A:y", "[A B] [s y] [{A y} {B s}]"},
		{"behind a lower limit", "A:s/4 B:y C:s/1 B:s/4 A:y", "[A B C] [s y] [{A y} {B s} {C s}]"},
		{"ahead of a lower limit", "A:s D:s B:y B:s C:s/1 A:y", ""},
		{"a higher limit than the holders'", "A:s C:s B:y B:s/8 A:y C:y", "[A B C] [s y] [{A y} {B s}]"},
		{"a heavy holder fills the semaphore", "A:s/4#4 B:y B:s/4 A:y", "[A B] [s y] [{A y} {B s}]"},
		{"a heavy waiter", "A:s/4 B:y B:s/4#4 A:y", "[A B] [s y] [{A y} {B s}]"},
		{"a heavy waiter that running holders can make room for", "A:s/4 C:s/4#2 B:y B:s/4#3 A:y", ""},
		{"a heavy holder that waits for a running owner", "D:z A:s/4 C:s/4#2 C:z B:y B:s/4#3 A:y", ""},
		{"behind a heavy waiter", "A:s/4 B:y C:s/4#4 B:s/4 A:y", "[A B C] [s y] [{A y} {B s} {C s}]"},
		{"a nested request behind a heavy waiter", "A:s/4#2 B:s/4#4 A:s/4", "[A B] [s] [{A s} {B s}]"},
		{"a nested request that would fit beside the heavy waiter", "A:s/4#2 B:s/4#3 A:s/4", "[A B] [s] [{A s} {B s}]"},
		{"a nested request behind a resize", "A:s/4 B:s/1 A:s/4", "[A B] [s] [{A s} {B s}]"},
		{"a nested request, and a running holder that can make room", "A:s/4 C:s/4#2 B:s/4#3 A:s/4", ""},
		{"a nested request, and a running holder that cannot", "A:s/4 C:s/4#2 B:s/4#4 A:s/4", "[A B] [s] [{A s} {B s}]"},
		{"granted together with the head", "B:s/8#6 A:s/8#4 C:y C:s/8 A:y", ""},
		{"behind a heavy waiter that running holders can make room for", "C:s/4#2 B:y D:s/4#3 B:s/4 A:y", ""},
		{"a weight above a stuck holder's limit", "C:s/8 A:s/4 B:y B:s/8#5 A:y", "[A B] [s y] [{A y} {B s}]"},
		{"a weight above a running holder's limit", "C:s/4 A:s/8 B:y B:s/8#5 A:y", ""},
		{"a weight above the limit of a holder that waits for a running owner", "D:z A:s/8 C:s/4 C:z B:y B:s/8#5 A:y", ""},
	} {
		table, last := tableOf(parseRequests(c.script))
		got := ""
		for _, d := range scanGraph(table, last.Add(MinAge), "").Deadlocks() {
			got += fmt.Sprint(d.Owners, d.Keys, d.Cycle)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if early := scanGraph(table, last.Add(MinAge-1), "").Deadlocks(); early != nil {
			t.Errorf("%s: reported too early: %v", c.name, early)
		}
	}
}

func TestBlockingChain(t *testing.T) {
	for text, want := range map[string][]string{
		"A:x":                 nil,
		"C:y B:x B:y D:x A:x": {"0 A x#2 B waiting", "1 B y#1 C root"},
		"A:x B:y A:y B:x":     {"0 A y#1 B waiting", "1 B x#1 A cycle"},
		"B:s :s A:s A:s":      {"0 A s#1 B root", "0 A s#1  root"},
		"R:x* W:x A:x*":       {"0 A x#2 W waiting", "1 W x#1 R root"},
		"C:s/4 B:s/4#4 A:s/4": {"0 A s#2 B waiting", "1 B s#1 C root"},
		"A:x A:x":             {"0 A x#1 A self"},
	} {
		table, now := tableOf(parseRequests(text))
		var got []string
		for _, l := range scanGraph(table, now, "A").Owner("A").Chain {
			got = append(got, fmt.Sprintf("%d %s %s#%d %s %s", l.Depth, l.Owner, l.Key, l.Position, l.Blocker.Origin.Owner, l.State))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestOwnerBoundsItsLists(t *testing.T) {
	const n = MaxListed + 1
	var requests []request
	for i := range n {
		requests = append(requests, parseRequests(fmt.Sprintf("A:own%d B:k%[1]d A:k%[1]d", i))...)
	}
	table, now := tableOf(requests)
	o := scanGraph(table, now, "A").Owner("A")
	got := fmt.Sprint(len(o.Holds), o.HoldsTotal, len(o.Waits), o.WaitsTotal, len(o.Chain), o.ChainTruncated)
	if want := fmt.Sprint(MaxListed, n, MaxListed, n, maxChainLinks, true); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Add must cap the uncontended holds that it stores, although Owner would truncate the list anyway.
func TestScanLimitsUncontendedHolds(t *testing.T) {
	var requests []request
	for i := range MaxListed + 1 {
		requests = append(requests, request{owner: "A", key: fmt.Sprint("k", i)})
	}
	table, now := tableOf(requests)
	g := scanGraph(table, now, "A")
	if kept, total := len(g.uncontendedHolds), g.Owner("A").HoldsTotal; kept != MaxListed || total != MaxListed+1 {
		t.Errorf("%d of %d holds are kept", kept, total)
	}
}

func TestManyHoldsOfOneOwnerAreTruncated(t *testing.T) {
	const n = 2*MaxListed + 1
	table, now := tableOf(parseRequests(strings.Repeat("A:k* ", n) + "C:k* B:k"))
	if o := scanGraph(table, now, "A").Owner("A"); len(o.Holds) != MaxListed || o.HoldsTotal != n {
		t.Errorf("%d of %d holds", len(o.Holds), o.HoldsTotal)
	}
	if o := scanGraph(table, now, "B").Owner("B"); len(o.Chain) != 1 || !o.ChainTruncated {
		t.Errorf("the chain omits C and has %d links, truncated: %v", len(o.Chain), o.ChainTruncated)
	}
}

// The next run of a job has the label of the run that finished, but does not keep that hold from ending.
func TestFinishedHoldIsNoDeadlock(t *testing.T) {
	table, now := tableOf(parseRequests("a:x b:y a:y b:x"))
	token := table.View(now, []byte("x"), 1, 0).Holders[0].Token
	table.Do(now, &locks.Command{Op: locks.OpExtend, Session: 1, Key: []byte("x"), Token: token, Lease: time.Hour, Final: true}, new(locks.Effects))
	if found := scanGraph(table, now.Add(time.Minute), "").Deadlocks(); len(found) > 0 {
		t.Errorf("deadlocks: %+v", found)
	}
	if chain := scanGraph(table, now, "b").Owner("b").Chain; len(chain) != 1 || chain[0].State != Root {
		t.Errorf("chain: %+v", chain)
	}
}

func TestDefaultLabelsNeedAnOlderCycle(t *testing.T) {
	for label, minAge := range map[string]time.Duration{
		"web-1/gunicorn:42": MinProcessAge, "web-1/-c:7": MinProcessAge, "web-1/app:main:7": MinProcessAge, "h/holdfast-shop:7": MinProcessAge,
		"h/holdfast:42": MinAge, "h/holdfast.exe:42": MinAge, "request:42": MinAge, "shop/42": MinAge, "shop/order:": MinAge, "h/app:7/request:1": MinAge,
	} {
		table, last := tableOf([]request{{owner: "job", key: "x"}, {owner: label, key: "y"}, {owner: "job", key: "y"}, {owner: label, key: "x"}})
		early, due := scanGraph(table, last.Add(minAge-1), "").Deadlocks(), scanGraph(table, last.Add(minAge), "").Deadlocks()
		if len(early) != 0 || len(due) != 1 {
			t.Errorf("%s: %d deadlocks just before %v and %d then; want 0 and 1", label, len(early), minAge, len(due))
		}
	}
}
