package redisproxy

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

const (
	maxKeys      = 64 // of one command or script
	maxConflicts = 50
	// conflictBackoff is the longest pause per conflict so far, after a run that had to release what
	// it took. It keeps scripts at two proxies from undoing each other for ever.
	conflictBackoff = time.Millisecond
)

var (
	errConflict   = errors.New("a key has changed")
	errClientLeft = errors.New("the client has closed its connection")
)

// transaction runs one request against the cluster, during the request's turn.
type transaction struct {
	*Proxy
	*request

	confirmedAhead     []string    // keys whose grant was confirmed before the request stepped aside
	hasReadAgain       bool        // see checkAge
	unconfirmedRelease atomic.Bool // a release got "not held" after a try that went unanswered

	mu    sync.Mutex       // guards the fields below while steps or reads run concurrently
	known map[string]grant // by Redis key; it has the keys at which the request has stepped aside
	ended map[string]bool  // keys whose grant ended before it could be changed
	taken []*step          // the acquires of the current run
}

func newTransaction(r *request) *transaction {
	return &transaction{Proxy: r.conn.proxy, request: r, known: map[string]grant{}, ended: map[string]bool{}}
}

// run runs the operation until its effects have been committed, and sets the request's reply and
// leases. An operation that replies with an error has no effect.
func (t *transaction) run(ctx context.Context) error {
	for conflicts := 0; conflicts < maxConflicts; {
		v := t.newView(t.known)
		t.reply = t.op(v)
		failure, failed := t.reply.(resp.Error)
		if len(v.entries) > maxKeys || len(t.known) > maxKeys {
			return resp.Unsupported("a command or script may use %d keys", maxKeys)
		}
		if err := t.joinQueues(ctx, v); err != nil {
			return err
		}
		if len(v.unread) > 0 && (failed || !v.onlyAcquires()) {
			if err := t.load(ctx, v.unread); err != nil {
				return err
			}
			continue
		} else if failed && v.changesAGrant() && failure.Kind == "" {
			return resp.Refusal(resp.CodeRefused+" a script that fails cannot release or extend a lock, as it would in Redis: %s", failure)
		} else if failed {
			return nil
		}
		err := t.commit(ctx, v)
		if err == nil {
			return nil
		}
		tookAny := len(t.taken) > 0
		t.undo(ctx)
		if err != errConflict {
			return err
		}
		conflicts++
		if tookAny {
			time.Sleep(rand.N(time.Duration(conflicts) * conflictBackoff))
		}
	}
	return errKeptChanging
}

// undo declines the grants of a run that has failed. It waits for that until ctx ends.
func (t *transaction) undo(ctx context.Context) {
	taken := t.taken
	t.taken = nil
	if len(taken) == 0 {
		return
	}
	done := make(chan struct{})
	t.conn.requests.Go(func() {
		defer close(done)
		var declines sync.WaitGroup
		t.decline(&declines, taken)
		declines.Wait()
	})
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// joinQueues waits for the turn on the keys of v that the request did not name.
func (t *transaction) joinQueues(ctx context.Context, v *view) error {
	var others []string
	for key := range v.entries {
		if _, isKnown := t.known[key]; !isKnown && t.turn.queue(key) == nil {
			others = append(others, key)
		}
	}
	if len(others) == 0 {
		return nil
	}
	t.turn.pause()
	t.turn.join(others)
	return t.turn.wait(ctx)
}

// load puts keys into t.known.
func (t *transaction) load(ctx context.Context, keys map[string]bool) error {
	var unobserved []*keyQueue
	for key := range keys {
		q := t.turn.queue(key)
		if g, ok := t.turn.observed(q); ok && !g.partial {
			t.setKnown(key, g)
		} else {
			unobserved = append(unobserved, q)
		}
	}
	return t.concurrently(len(unobserved), func(i int) error {
		g, err := t.read(ctx, unobserved[i])
		if err == nil {
			t.setKnown(unobserved[i].key, g)
		}
		return err
	})
}

// read asks the cluster for the grant of a key, in whose queue the request must be running.
func (t *transaction) read(ctx context.Context, q *keyQueue) (grant, error) {
	name, err := encodeKey(t.cfg.Prefix, t.db, q.key)
	if err != nil {
		return grant{}, err
	}
	return t.turn.observe(q, func() (grant, error) { return t.cluster.read(ctx, name) })
}

func (t *transaction) setKnown(key string, g grant) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.known[key] = t.hideNewerLocked(key, g)
}

// markEnded records that the grant of a step ended while the operation ran. The next run sees the key
// as it was at that moment, free.
func (t *transaction) markEnded(s *step) {
	s.queue.forget()
	t.own.markEnded(s.queue.queueKey, s.token)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.known[s.key], t.ended[s.key] = grant{}, true
}

// hideNewerLocked keeps the operation from changing a grant that has followed the one that it first read.
func (t *transaction) hideNewerLocked(key string, g grant) grant {
	if g.held && !g.partial && t.ended[key] {
		return foreignGrant
	}
	return g
}
