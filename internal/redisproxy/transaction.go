package redisproxy

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"holdfast/internal/redisproxy/resp"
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

	known map[string]grant // by Redis key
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
		if t.undo(); err != errConflict {
			return err
		}
		if conflicts++; tookAny {
			time.Sleep(rand.N(time.Duration(conflicts) * conflictBackoff))
		}
	}
	return errKeptChanging
}

// undo declines the grants of a run that has failed.
func (t *transaction) undo() {
	var declines sync.WaitGroup
	t.decline(&declines, t.taken)
	declines.Wait()
	t.taken = nil
}

// joinQueues waits for the turn on the keys of v that the request did not name.
func (t *transaction) joinQueues(ctx context.Context, v *view) error {
	var others []string
	for key := range v.entries {
		if t.turn.queue(key) == nil {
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
func (t *transaction) load(ctx context.Context, keys map[string]bool) (err error) {
	for key := range keys {
		g, ok := t.turn.observed(key)
		if !ok || g.partial {
			if g, err = t.read(ctx, key); err != nil {
				return err
			}
		}
		t.known[key] = t.hideNewer(key, g)
	}
	return nil
}

// read asks the cluster for the grant of a Redis key.
func (t *transaction) read(ctx context.Context, key string) (grant, error) {
	name, err := encodeKey(t.cfg.Prefix, t.db, key)
	if err != nil {
		return grant{}, err
	}
	return t.turn.observe(key, func() (grant, error) { return t.cluster.read(ctx, name) })
}

// markEnded records that the grant of key ended while the operation ran. The next run sees the key
// as it was at that moment, free.
func (t *transaction) markEnded(key string) { t.known[key], t.ended[key] = grant{}, true }

// hideNewer keeps the operation from changing a grant that has followed the one that it first read.
func (t *transaction) hideNewer(key string, g grant) grant {
	if g.held && t.ended[key] {
		return foreignGrant
	}
	return g
}
