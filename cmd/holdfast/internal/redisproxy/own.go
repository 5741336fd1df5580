package redisproxy

import (
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/redisproxy/resp"
	"holdfast/wire"
)

const (
	maxOwnGrants   = 10_000 // limits the memory of ownGrants to about 17 MB
	evictionSample = 16
)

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

// ownLease ends between until and latest, unless it is changed elsewhere. They differ by the duration of
// its request, and by more after a request that failed and may have taken effect.
type ownLease struct {
	value         string
	until, latest time.Time
}

// expiry is the last lease on a key that may have run out before the proxy acquired the key again.
type expiry struct {
	value      string
	at         time.Time // at the latest
	previousAt time.Time // of the expiry before it
}

func (o *ownGrants) lookup(key queueKey) ownGrant {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byKey[key]
}

// put sets the grant of key.
func (o *ownGrants) put(key queueKey, token uint64, lease ownLease) {
	o.mu.Lock()
	defer o.mu.Unlock()
	previous, now := o.byKey[key], time.Now()
	g := ownGrant{token, lease, previous.expired}
	if previous.token != token && !previous.until.IsZero() && !previous.until.After(now) {
		g.expired = expiry{previous.value, earlier(previous.latest, now), previous.expired.at}
	}
	delete(o.byKey, key)
	if len(o.byKey) == maxOwnGrants {
		o.evictLocked()
	}
	o.byKey[key] = g
}

// evictLocked drops the entry that ends first in a random sample, because those of expired leases accumulate.
func (o *ownGrants) evictLocked() {
	var victim queueKey
	var victimEnd time.Time
	sampled := 0
	for key, g := range o.byKey {
		if end := later(g.latest, g.expired.at); sampled == 0 || end.Before(victimEnd) {
			victim, victimEnd = key, end
		}
		sampled++
		if sampled == evictionSample {
			break
		}
	}
	delete(o.byKey, victim)
}

// update changes a grant, and reports whether it is remembered.
func (o *ownGrants) update(key queueKey, token uint64, change func(*ownGrant)) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	g := o.byKey[key]
	if g.token != token {
		return false
	}
	change(&g)
	o.byKey[key] = g
	return true
}

// lengthen records an extension that was sent at sentAt and has just returned err. It reports whether
// the grant is remembered.
func (o *ownGrants) lengthen(key queueKey, s *step, sentAt time.Time, err error) bool {
	return o.update(key, s.token, func(g *ownGrant) {
		if refusal, ok := errors.AsType[*client.ServerError](err); ok && refusal.Code == wire.CodeBadArgument {
			return // the lease is above the cluster's maximum
		}
		g.latest = later(g.latest, time.Now().Add(s.lease))
		if err == nil {
			g.until = later(g.until, sentAt.Add(s.lease))
		}
	})
}

// mayShorten records a shortening that has just failed, and may have taken effect.
func (o *ownGrants) mayShorten(key queueKey, s *step) {
	o.update(key, s.token, func(g *ownGrant) {
		g.until, g.latest = earlier(g.until, s.sentAt.Add(s.lease)), later(g.latest, time.Now().Add(s.lease))
	})
}

// markEnded records that a grant has ended by itself. age.go still needs its value and lease.
func (o *ownGrants) markEnded(key queueKey, token uint64) {
	o.update(key, token, func(g *ownGrant) { g.token, g.latest = 0, earlier(g.latest, time.Now()) })
}

// remove forgets a released grant. It keeps a recent expiry, whose holder's command may still be waiting.
func (o *ownGrants) remove(key queueKey) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if expired := o.byKey[key].expired; !expired.at.IsZero() && time.Since(expired.at) < memoryPeriod {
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
	t.reply = t.op(v)
	if t.hasFailed() || len(v.entries) != 1 || v.usesTTL || !v.changesAGrant() {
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
