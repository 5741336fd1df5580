package redisproxy

import "time"

// noExpiry is the TTL of a key without an expiry, as PTTL reports it.
const noExpiry = -1

// grant is what a transaction knows about a key. The zero value is a free key.
type grant struct {
	held    bool
	partial bool   // an acquire was refused, and nothing else is known
	token   uint64 // 0 if the transaction may not change the grant
	value   string
	ttl     int64     // milliseconds left when the cluster responded
	askedAt time.Time // before that response

	// Of a grant that was read, for checkAge.
	madeBy    time.Time     // it was made no later
	hasAge    bool          // the node has reported its age; otherwise madeBy is the time of the response
	roundTrip time.Duration // of the read
}

// foreignGrant stands for a grant that is not the proxy's to read or change.
var foreignGrant = grant{held: true, value: "(held by another Holdfast client)", ttl: noExpiry}

// entry is a key in a view.
type entry struct {
	before  grant
	changed bool
	held    bool
	value   string
	ttl     int64 // milliseconds, or noExpiry
}

func (e *entry) set(value string, ttl int64) {
	e.changed = true
	e.held = true
	e.value = value
	e.ttl = ttl
}

// setOrExpire is set for an expiry that may have passed.
func (e *entry) setOrExpire(value string, ttl int64) {
	if ttl > 0 {
		e.set(value, ttl)
	} else {
		e.delete()
	}
}

func (e *entry) delete() {
	e.changed = true
	e.held = false
	e.value = ""
}

// An operation is a command or script. It must have no effect outside the view, because it may run
// several times.
type operation func(*view) (reply any)

// keyUse is what is known about an operation before it runs.
type keyUse struct {
	keys         []string // those that it names, or a script declares
	mayUseOthers bool
	mayAcquire   bool
}

// view is the private state of the keys that an operation uses. It does no I/O: a key that has not
// been read appears free and is listed in unread, so that the operation can run again with it.
type view struct {
	known   map[string]grant // the transaction's; read-only
	now     int64            // Unix milliseconds, for expiries that are given as a time
	db      int64
	entries map[string]*entry
	unread  map[string]bool
	usesTTL bool // the operation has asked for a TTL
}

func newView(known map[string]grant) *view {
	return &view{known: known, entries: map[string]*entry{}, unread: map[string]bool{}}
}

// get returns the entry of key, to read or change.
func (v *view) get(key string) *entry {
	e := v.touch(key)
	if e.before.partial {
		v.unread[key] = true
	}
	return e
}

// exists is get(key).held, but needs no read after a refused acquire.
func (v *view) exists(key string) bool { return v.touch(key).held }

func (v *view) touch(key string) *entry {
	e := v.entries[key]
	if e == nil {
		g, ok := v.known[key]
		if !ok {
			v.unread[key] = true
		}
		e = &entry{before: g, held: g.held, value: g.value, ttl: g.ttl}
		v.entries[key] = e
	}
	return e
}

// onlyAcquires reports whether the operation used one key and took it. That needs no read, because
// the acquire shows whether the key was free.
func (v *view) onlyAcquires() bool {
	for _, e := range v.entries {
		return len(v.entries) == 1 && e.held && !e.before.held
	}
	return false
}

// changesAGrant reports whether the operation has changed a key that was held.
func (v *view) changesAGrant() bool {
	for _, e := range v.entries {
		if e.changed && e.before.held {
			return true
		}
	}
	return false
}
