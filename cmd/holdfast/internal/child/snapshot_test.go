//go:build unix

package child

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func process(pid, parent int, started int64) listedProcess {
	return listedProcess{processID{pid, started}, parent}
}

func snapshotOf(processes ...listedProcess) *snapshot {
	s := &snapshot{byPID: map[int]listedProcess{}}
	for _, p := range processes {
		s.byPID[p.pid] = p
	}
	s.link(&snapshot{})
	return s
}

// Otherwise a nested job would get a signal both directly and from its own run.
func TestMergeRemembersGuardians(t *testing.T) {
	guardian := process(10, 1, 1)
	s := snapshotOf(guardian, process(11, 10, 2)).withGuardians(map[processID]bool{guardian.processID: true})
	for name, c := range map[string]struct {
		listed []listedProcess
		want   bool
	}{
		"another child": {[]listedProcess{guardian, process(12, 10, 3)}, true},
		"no child":      {[]listedProcess{guardian}, false},
		"reused PID":    {[]listedProcess{process(11, 1, 2), process(10, 11, 3), process(12, 10, 4)}, false},
	} {
		if got := s.merge(&listing{before: s, processes: c.listed}).isGuardian[10]; got != c.want {
			t.Errorf("%s: guardian: %t", name, got)
		}
	}
}

// mergeHistory is a machine with few PIDs, and scans that begin, read it and end in any order.
type mergeHistory struct {
	*testing.T
	seed     uint64
	now      int64
	running  map[int]listedProcess
	inJob    map[processID]bool
	exitedAt map[processID]int64
	known    *snapshot
	shown    map[processID]bool // a merged listing has shown that they belong to the job
}

func TestMergeOfOverlappingScans(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		command, stranger := process(2, 1, 1), process(3, 1, 1)
		h := &mergeHistory{
			T: t, seed: seed, now: 1, running: map[int]listedProcess{2: command, 3: stranger}, known: snapshotOf(command),
			inJob: map[processID]bool{command.processID: true}, exitedAt: map[processID]int64{}, shown: map[processID]bool{},
		}
		var scans [3]*listing
		for range 200 {
			h.now++
			pid, other, i := 2+rnd.IntN(8), 2+rnd.IntN(8), rnd.IntN(len(scans))
			switch action := rnd.IntN(10); {
			case action < 5:
				h.fork(pid, other)
			case action < 6:
				h.exit(pid)
			case scans[i] == nil:
				scans[i] = h.begin()
			case scans[i].marked == nil:
				h.read(scans[i], rnd.IntN(4) == 0)
			default:
				h.merge(scans[i])
				scans[i] = nil
			}
		}
		last := h.begin()
		h.read(last, true)
		h.merge(last)
		maps.DeleteFunc(h.running, func(_ int, p listedProcess) bool { return !h.inJob[p.processID] })
		if !maps.Equal(h.known.byPID, h.running) {
			t.Fatalf("seed %d: the last search leaves %v; want %v", seed, h.known.byPID, h.running)
		}
	}
}

func (h *mergeHistory) fork(parentPID, pid int) {
	parent, runs := h.running[parentPID]
	if _, used := h.running[pid]; runs && !used {
		h.running[pid] = process(pid, parentPID, h.now)
		h.inJob[processID{pid, h.now}] = h.inJob[parent.processID]
	}
}

func (h *mergeHistory) exit(pid int) {
	h.exitedAt[h.running[pid].processID] = h.now
	delete(h.running, pid)
	for _, p := range h.running {
		if p.parent == pid {
			h.running[p.pid] = process(p.pid, 1, p.started)
		}
	}
}

func (h *mergeHistory) begin() *listing { return &listing{began: time.Unix(h.now, 0), before: h.known} }

func (h *mergeHistory) read(l *listing, search bool) {
	l.marked = map[processID]bool{}
	for _, pid := range slices.Sorted(maps.Keys(h.running)) {
		p := h.running[pid]
		l.processes = append(l.processes, p)
		l.marked[p.processID] = search && h.inJob[p.processID]
	}
}

func (h *mergeHistory) merge(l *listing) {
	old, oldByPID := h.known, maps.Clone(h.known.byPID)
	h.known = old.merge(l)
	if !maps.Equal(old.byPID, oldByPID) {
		h.Fatalf("seed %d, step %d: the old snapshot has changed", h.seed, h.now)
	}
	listed := snapshotOf(l.processes...).byPID
	for _, p := range l.processes {
		for a, ok := p, true; ok; a, ok = listed[a.parent] {
			if old.has(a.processID) || l.before.has(a.processID) || l.marked[a.processID] {
				h.shown[p.processID] = true
			}
		}
	}
	for _, p := range h.running {
		if h.shown[p.processID] && !h.known.has(p.processID) {
			h.Fatalf("seed %d, step %d: %v is lost", h.seed, h.now, p)
		}
	}
	for _, p := range h.known.byPID {
		if !h.inJob[p.processID] {
			h.Fatalf("seed %d, step %d: the stranger %v has joined", h.seed, h.now, p)
		}
		if at, exited := h.exitedAt[p.processID]; exited && at < h.known.listedAt.Unix() {
			h.Fatalf("seed %d, step %d: %v counts as seen after its exit", h.seed, h.now, p)
		}
	}
}
