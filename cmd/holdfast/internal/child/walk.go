//go:build unix

package child

import (
	"cmp"
	"sync"
	"time"
)

// walk lists some processes and their descendants. It looks them up concurrently, so that one that
// hangs in its exec hides none that already runs.
type walk struct {
	known  *snapshot
	visits sync.WaitGroup
	seen   sync.Map // the PIDs that were listed as children

	mu    sync.Mutex // guards the fields below
	found []listedProcess
	err   error // the first one
}

// listSubtrees lists the processes that now have the PIDs of s, and their descendants. It waits for no other process.
func listSubtrees(s *snapshot) ([]listedProcess, error) {
	w := &walk{known: s}
	for pid := range s.byPID {
		w.visits.Go(func() { w.visit(pid, 0) })
	}
	w.visits.Wait()
	return w.found, w.err
}

// visit lists a process that was just seen as the child of parent, or that was known if parent is 0.
func (w *walk) visit(pid, parent int) {
	children, childrenErr := listJobChildren(pid) // first, because it never stalls
	for _, child := range children {
		_, known := w.known.byPID[child]
		_, seen := w.seen.LoadOrStore(child, true)
		if !known && !seen {
			w.visits.Go(func() { w.visit(child, pid) })
		}
	}
	began := time.Now()
	found, err := lookUpJobProcess(pid)
	stalled := time.Since(began) > maxSnapshotAge
	switch { // the next scan corrects these entries
	case parent != 0 && len(found) > 0:
		found[0].parent = parent // it may have been orphaned meanwhile
	case stalled && parent == 0 && len(found) == 0:
		found = append(found, w.known.byPID[pid]) // it has exited meanwhile, but its children belong to the job
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.found = append(w.found, found...)
	w.err = cmp.Or(w.err, childrenErr, err)
}
