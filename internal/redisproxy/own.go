package redisproxy

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/redisproxy/resp"
)

// maxOwnGrants limits the memory of ownGrants to about 17 MB.
const maxOwnGrants = 10_000

// ownGrants remembers the grants that this proxy has acquired or extended, so that their next change
// needs no read. An entry may be out of date, because other proxies can change the grant.
type ownGrants struct {
	mu    sync.Mutex
	byKey map[queueKey]ownGrant
}

type ownGrant struct {
	token uint64 // 0 if there is none, or it has ended
	ownLease
	expired expiry
}

// expiry is the last lease on a key that ran out before the proxy acquired the key again.
type expiry struct {
	ownLease
	previousAt time.Time // the latest end of those before it; it can be later than this one's, whose acquire may have waited
}

type ownLease struct {
	value string
	until time.Time // it lasts at least that long, unless it is shortened elsewhere
}

func (o *ownGrants) lookup(key queueKey) ownGrant {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byKey[key]
}

// put sets the grant of key. If there is no room, it drops a random one.
func (o *ownGrants) put(key queueKey, token uint64, lease ownLease) {
	o.mu.Lock()
	defer o.mu.Unlock()
	previous := o.byKey[key]
	g := ownGrant{token, lease, previous.expired}
	if previous.token != token && !previous.until.IsZero() && time.Until(previous.until) <= 0 {
		g.expired = expiry{previous.ownLease, later(previous.expired.until, previous.expired.previousAt)}
	}
	if delete(o.byKey, key); len(o.byKey) == maxOwnGrants {
		for other := range o.byKey {
			delete(o.byKey, other)
			break
		}
	}
	o.byKey[key] = g
}

// lengthen records that the grant lasts at least until then. It reports whether the grant is remembered.
func (o *ownGrants) lengthen(key queueKey, token uint64, until time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	g := o.byKey[key]
	if g.token == token {
		g.until = later(g.until, until)
		o.byKey[key] = g
	}
	return g.token == token
}

// markEnded records that a grant has ended by itself. age.go still needs its value and lease.
func (o *ownGrants) markEnded(key queueKey, token uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if g := o.byKey[key]; g.token == token {
		g.token = 0
		o.byKey[key] = g
	}
}

// remove forgets a released grant. It keeps a recent expiry, whose holder's command may still be waiting.
func (o *ownGrants) remove(key queueKey) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if expired := o.byKey[key].expired; !expired.until.IsZero() && time.Since(expired.until) < memoryPeriod {
		o.byKey[key] = ownGrant{expired: expired}
	} else {
		delete(o.byKey, key)
	}
}

// ownGrantsOfKeys returns the remembered grants of the request's keys whose leases are running.
func (t *transaction) ownGrantsOfKeys() map[string]grant {
	grants, now := map[string]grant{}, time.Now()
	for _, key := range t.keys {
		own := t.own.lookup(queueKey{t.db, key})
		if ttl := own.until.Sub(now).Milliseconds(); own.token != 0 && ttl > 0 {
			grants[key] = grant{held: true, token: own.token, value: own.value, ttl: ttl, askedAt: now}
		}
	}
	return grants
}

// runOnOwnGrant extends or releases a remembered grant in one request, whose success shows that the
// grant was current. It returns errConflict, and has then changed no current grant, if the operation
// does anything else or the grant has ended.
//
// It serves only operations on one key, because a change could not be undone if another key turned out
// to be out of date. Nor can the request confirm a TTL that the operation has read.
func (t *transaction) runOnOwnGrant(ctx context.Context) error {
	if len(t.turn.queues) != 1 || len(t.known) > 0 {
		return errConflict
	}
	own := t.ownGrantsOfKeys()
	if len(own) == 0 {
		return errConflict
	}
	v := t.newView(own)
	if t.reply = t.op(v); t.hasFailed() || len(v.entries) != 1 || v.usesTTL || !v.changesAGrant() {
		return errConflict
	}
	err := t.commit(ctx, v)
	clear(t.known) // the grant may have ended long before the request arrived
	clear(t.ended)
	if _, isOwnRefusal := err.(resp.Error); isOwnRefusal && ctx.Err() == nil { // nothing was sent
		return errConflict
	}
	if err != nil || !t.unconfirmedRelease.Load() {
		return err
	}
	g, err := t.read(ctx, t.turn.queues[0]) // the command may be meant for a grant that had replaced this one
	if err == nil && g.token != 0 && !g.madeBy.After(t.arrived.at) {
		return errConflict
	}
	return err
}
