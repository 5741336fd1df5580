//go:build linux

package cluster

import (
	"testing"
	"time"

	"holdfast/internal/testseed"
)

// troubles are what a cluster of three meets, of the kind that is over after a while. Each begins at node i and
// returns its end.
var troubles = []struct {
	name  string
	begin func(w *network, i int) (end func())
}{
	{"cut off", func(w *network, i int) func() {
		w.separate(i, (i+1)%3)
		w.separate(i, (i+2)%3)
		return w.heal
	}},
	{"deaf to the next", func(w *network, i int) func() {
		w.deafen(i, (i+1)%3)
		return w.heal
	}},
	{"paused", func(w *network, i int) func() {
		w.nodes[i].pause()
		return w.nodes[i].resume
	}},
	{"killed", func(w *network, i int) func() {
		w.nodes[i].kill()
		return w.nodes[i].start
	}},
	{"stopped", func(w *network, i int) func() {
		w.nodes[i].stop()
		return w.nodes[i].start
	}},
	{"killed while the others do not hear each other", func(w *network, i int) func() {
		w.separate((i+1)%3, (i+2)%3)
		w.nodes[i].kill()
		return func() {
			w.heal()
			w.nodes[i].start()
		}
	}},
}

func (w *network) separate(i, j int) {
	w.deafen(i, j)
	w.deafen(j, i)
}

// A node is replaced within a second and a half. A key that is kept for somebody who will not come stands still for up to
// 5 s, in which a client may return for its place, or as long as a lease. On a busy machine the first takes longer: there
// only the worst of the second is noticed, and the rest with -strict and many rounds.
const (
	notKept       = 3 * time.Second
	notKeptIfBusy = 4 * time.Second
)

// One trouble comes after the other, before the last take-back and merge are long over. The key is never kept for
// somebody who has had his turn, or gave his lock back where nobody knew of it.
func TestGapInTroubleAfterTrouble(t *testing.T) {
	rnd := testseed.Rand(t)
	w := newNetwork(t, 3)
	w.start()
	a := startAskers(t, w.set)
	most := notKeptIfBusy
	if *strict {
		most = notKept
	}
	for range *rounds {
		trouble, i, d := troubles[rnd.IntN(len(troubles))], rnd.IntN(3), time.Duration(rnd.IntN(2500))*time.Millisecond
		a.watch()
		end := trouble.begin(w, i)
		time.Sleep(d)
		end()
		time.Sleep(time.Second + time.Duration(rnd.IntN(1500))*time.Millisecond)
		gap := a.next()
		t.Logf("%s %s for %v: %v without a grant", w.nodes[i].name, trouble.name, d, gap.Round(time.Millisecond))
		if gap > most {
			t.Errorf("the key was kept for somebody who did not come")
		}
	}
}
