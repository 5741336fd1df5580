// Package history remembers the holds and waits that have ended, within a memory limit,
// and writes selected ones to an audit log.
//
// The node collects endings in a Batch while it decides or applies events, and adds the
// batch to the Store once those events have committed. Records are packed into reused byte
// segments, so recording allocates nothing and gives the garbage collector nothing to scan.
// There is no index: a query scans copies of the segments, outside any lock.
package history

import (
	"encoding/binary"
	"iter"
	"time"

	"holdfast/internal/locks"
)

// Record is a hold that has ended, or a wait that ended without a grant.
type Record struct {
	Key, Owner       string
	Remote, Identity string
	Token            locks.Token // 0: never granted
	Ended            time.Time   // unique within a Store
	Waited, Held     time.Duration
	Outcome          locks.Reason
}

// Granted is when the hold began. For a wait it is the same as Ended.
func (r *Record) Granted() time.Time { return r.Ended.Add(-r.Held) }

// Requested is when the client asked for the lock.
func (r *Record) Requested() time.Time { return r.Granted().Add(-r.Waited) }

// Outcomes returns the name of every way in which a hold or a wait can end.
func Outcomes() (names []string) {
	for r := locks.ByRelease; r <= locks.ByDetach; r++ {
		names = append(names, r.String())
	}
	return names
}

// entry is a packed record: a little-endian header with the fields below, then its texts.
// Peers exchange entries, so a new layout needs a new exportFormat.
type entry []byte

const (
	atEnded     = 0  // 8 bytes: a locks.Time
	atID        = 8  // 8: the token, or what identifies a wait on every node
	atWaited    = 16 // 8
	atHeld      = 24 // 8
	atOutcome   = 32 // 1
	atClass     = 33 // 1
	atTextEnds  = 34 // 2 for each text: the offset at which it ends
	headerBytes = atTextEnds + 2*numTexts

	maxEntryBytes = headerBytes + numTexts*locks.MaxKeyLength
)

const (
	textKey = iota
	textOwner
	textRemote
	textIdentity
	numTexts
)

var le = binary.LittleEndian

func (e entry) ended() locks.Time     { return locks.Time(le.Uint64(e[atEnded:])) }
func (e entry) setEnded(t locks.Time) { le.PutUint64(e[atEnded:], uint64(t)) }
func (e entry) id() uint64            { return le.Uint64(e[atID:]) }
func (e entry) waited() time.Duration { return time.Duration(le.Uint64(e[atWaited:])) }
func (e entry) held() time.Duration   { return time.Duration(le.Uint64(e[atHeld:])) }
func (e entry) outcome() locks.Reason { return locks.Reason(e[atOutcome]) }
func (e entry) class() Class          { return Class(e[atClass]) }
func (e entry) textEnd(i int) int     { return int(le.Uint16(e[atTextEnds+2*i:])) }
func (e entry) size() int             { return e.textEnd(numTexts - 1) }
func (e entry) key() []byte           { return e[headerBytes:e.textEnd(textKey)] }

// label returns a text that follows the key.
func (e entry) label(i int) []byte { return e[e.textEnd(i-1):e.textEnd(i)] }

func (e entry) keyHasPrefix(prefix string) bool {
	key := e.key()
	return len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix
}

// WallClock converts an instant of the node's clock to wall time.
type WallClock func(locks.Time) time.Time

func (e entry) record(wall WallClock) Record {
	r := Record{
		Key: string(e.key()), Owner: string(e.label(textOwner)), Remote: string(e.label(textRemote)), Identity: string(e.label(textIdentity)),
		Ended: wall(e.ended()), Waited: e.waited(), Held: e.held(), Outcome: e.outcome(),
	}
	if e.class() != Ungranted {
		r.Token = locks.Token(e.id())
	}
	return r
}

// Batch is a sequence of packed records, oldest first.
type Batch []byte

// Add appends a record.
func (b *Batch) Add(end *locks.Ending) {
	owner, remote, identity := clip(end.Origin.Owner), clip(end.Origin.Remote), clip(end.Origin.Identity)
	ownerAt := headerBytes + len(end.Key)
	remoteAt := ownerAt + len(owner)
	identityAt := remoteAt + len(remote)
	size, start := identityAt+len(identity), len(*b)
	*b = append(*b, make([]byte, size)...)

	e := entry((*b)[start:])
	ended := coarse(end.At)
	e.setEnded(ended)
	le.PutUint64(e[atID:], idOf(end))
	le.PutUint64(e[atWaited:], uint64(end.Waited.Truncate(time.Millisecond)))
	le.PutUint64(e[atHeld:], uint64(ended-coarse(end.At-locks.Time(end.Held))))
	e[atOutcome], e[atClass] = byte(end.Reason), byte(classOf(end))
	le.PutUint64(e[atTextEnds:], uint64(ownerAt)|uint64(remoteAt)<<16|uint64(identityAt)<<32|uint64(size)<<48)
	copy(e[headerBytes:], end.Key)
	copy(e[ownerAt:], owner)
	copy(e[remoteAt:], remote)
	copy(e[identityAt:], identity)
}

// coarse rounds to a millisecond. Tokens follow the clock, and a hold ends when the next begins,
// so an exact time would reveal the current holder's token to readers who may not see it.
func coarse(t locks.Time) locks.Time { return t - t%locks.Time(time.Millisecond) }

func clip(text string) string { return text[:min(len(text), locks.MaxKeyLength)] }

func idOf(end *locks.Ending) uint64 {
	switch {
	case end.Token != 0:
		return uint64(end.Token)
	case end.Ticket.IsZero(): // not replicated, so no other node makes this record
		return uint64(end.At)
	}
	const mix = 0x9e3779b97f4a7c15 // keeps tickets apart whose halves are both counters
	return le.Uint64(end.Ticket[:])*mix + le.Uint64(end.Ticket[8:])
}

func (b Batch) entries() iter.Seq[entry] {
	return func(yield func(entry) bool) {
		for rest := b; len(rest) > 0; {
			size := entry(rest).size()
			if !yield(entry(rest[:size])) {
				return
			}
			rest = rest[size:]
		}
	}
}

// EachWait calls fn for the waits that ended without a grant.
func (b Batch) EachWait(fn func(key, owner []byte, outcome locks.Reason)) {
	for e := range b.entries() {
		if e.class() == Ungranted {
			fn(e.key(), e.label(textOwner), e.outcome())
		}
	}
}
