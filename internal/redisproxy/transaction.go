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
	args      []string    // of the command
	abandoned func() bool // whether the client has given up

	known map[string]grant // by Redis key
	ended map[string]bool  // keys whose grant ended before it could be changed
	taken []*step          // acquires that have not been reported to the client
}

func newTransaction(p *Proxy, db int64, args []string, abandoned func() bool) *transaction {
	return &transaction{Proxy: p, db: db, args: args, abandoned: abandoned, known: map[string]grant{}, ended: map[string]bool{}}
}

// run runs op until its effects have been committed, and returns its reply. An operation that
// replies with an error has no effect. The caller must call withdraw if it cannot deliver the reply.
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
		if err = t.commit(ctx, v, reply); err == nil {
			return reply, nil
		}
		tookAny := len(t.taken) > 0
		if t.withdraw(); err != errConflict {
			return nil, err
		}
		if conflicts++; tookAny {
			time.Sleep(rand.N(time.Duration(conflicts) * conflictBackoff))
		}
	}
	return nil, errorReply("TRYAGAIN the keys kept changing while the command ran")
}

// load reads keys into t.known.
func (t *transaction) load(ctx context.Context, keys map[string]bool) (err error) {
	for key := range keys {
		if t.known[key], err = t.read(ctx, key); err != nil {
			break
		}
	}
	return err
}

// read returns the current grant of a Redis key.
func (t *transaction) read(ctx context.Context, key string) (grant, error) {
	name, err := encodeKey(t.cfg.Prefix, t.db, key)
	if err != nil {
		return grant{}, err
	}
	g, err := t.cluster.read(ctx, name)
	if g.held && t.ended[key] {
		g = foreignGrant
	}
	return g, err
}

// markEnded records that the grant of key ended while the operation ran. The next run sees the key
// as it was at that moment, free, and no later run can change a newer grant.
func (t *transaction) markEnded(key string) { t.known[key], t.ended[key] = grant{}, true }

// withdraw releases the grants that t has taken. Their client may have tried again at any proxy, found
// its value in the key and taken that for success. That always extends the grant (see confirm), and
// the cluster then refuses the release. A grant that is not released is left to expire.
func (t *transaction) withdraw() {
	var releases sync.WaitGroup
	for _, s := range t.taken {
		releases.Go(func() { t.cluster.client.Decline(context.Background(), s.name, s.token) })
	}
	releases.Wait()
	t.taken = nil
}
