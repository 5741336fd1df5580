package redisproxy

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	maxKeys      = 64 // of one command or script
	maxConflicts = 50
	// conflictBackoff is the longest pause per conflict so far, after a run that had to release what
	// it took. It keeps two scripts from undoing each other for ever.
	conflictBackoff = time.Millisecond
)

var (
	errConflict  = errors.New("a key has changed")
	errAbandoned = errors.New("the client has closed its connection")
)

// transaction runs one operation against the cluster.
type transaction struct {
	*Proxy
	db        int64
	abandoned func() bool // whether the client has given up

	known map[string]grant // by Redis key
	ended map[string]bool  // keys whose grant ended before it could be changed
	taken []takenGrant     // not yet reported to the client
}

type takenGrant struct {
	name    string // the Holdfast key
	token   uint64
	settled func()
}

func newTransaction(p *Proxy, db int64, abandoned func() bool) *transaction {
	return &transaction{Proxy: p, db: db, abandoned: abandoned, known: map[string]grant{}, ended: map[string]bool{}}
}

// run runs op until its effects have been committed, and returns its reply. An operation that
// replies with an error has no effect. The caller must call settle.
func (t *transaction) run(ctx context.Context, op operation) (reply any, err error) {
	for conflicts := 0; conflicts < maxConflicts; {
		v := newView(t.known)
		reply = op(v)
		_, failed := reply.(errorReply)
		switch {
		case len(v.entries) > maxKeys || len(t.known) > maxKeys:
			return nil, unsupported("a command or script may use %d keys", maxKeys)
		case len(v.unread) > 0 && (failed || !v.onlyAcquires()):
			if err := t.load(ctx, v.unread); err != nil {
				return nil, err
			}
			continue
		case failed:
			return reply, nil
		}
		if err = t.commit(ctx, v); err == nil {
			return reply, nil
		}
		tookAny := len(t.taken) > 0
		if t.settle(false); err != errConflict {
			return nil, err
		}
		if conflicts++; tookAny {
			time.Sleep(rand.N(time.Duration(conflicts) * conflictBackoff))
		}
	}
	return nil, errorReply("TRYAGAIN the keys kept changing while the command ran")
}

// load reads keys into t.known. Grants that this proxy withdraws never become visible.
func (t *transaction) load(ctx context.Context, keys map[string]bool) error {
	for key := range keys {
		name, g, err := t.read(ctx, key)
		if err == nil && g.token != 0 {
			err = t.doubts.awaitClaims(ctx, claim{name, g.value})
		}
		if err != nil {
			return err
		}
		if d, _ := t.doubts.lookup(g.token); d.withdrawn {
			g = grant{}
		}
		t.known[key] = g
	}
	return nil
}

// read returns the Holdfast key and the current grant of a Redis key.
func (t *transaction) read(ctx context.Context, key string) (name string, g grant, err error) {
	if name, err = encodeKey(t.cfg.Prefix, t.db, key); err == nil {
		g, err = t.cluster.read(ctx, name)
	}
	if g.held && t.ended[key] {
		g = foreignGrant
	}
	return name, g, err
}

// markEnded records that the grant of key ended while the operation ran. The next run sees the key
// as it was at that moment, free, and no later run can change a newer grant.
func (t *transaction) markEnded(key string) { t.known[key], t.ended[key] = grant{}, true }

// settle keeps the grants that t has taken if the client was told of them, and otherwise releases
// them. One whose release fails is left to expire.
func (t *transaction) settle(reported bool) {
	var releases sync.WaitGroup
	for _, g := range t.taken {
		if !reported {
			t.doubts.add(g.token, doubt{withdrawn: true})
			releases.Go(func() { t.cluster.release(context.Background(), g.name, g.token) })
		}
		g.settled()
	}
	releases.Wait()
	t.taken = nil
}
