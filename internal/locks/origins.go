package locks

// originPool interns origins, with a reference count of the sessions and claims that use each. ID 0
// is the empty origin. Its slab and index free their memory as origins are released; a map would not.
type originPool struct {
	byID    slab[internedOrigin]
	byValue hashIndex
	seed    uint64
	bytes   int64 // estimated memory of all interned origins

	// A one-entry cache for Apply: the last event's Origin pointer and its ID. Consecutive events
	// usually share the pointer, and the lookup would take a tenth of the time to apply them.
	lastEventOrigin *Origin
	lastID          uint32
}

type internedOrigin struct {
	origin   *Origin
	refCount int
}

// originOverhead is the memory of an interned origin besides its strings: the struct, and its
// entries in byID and byValue.
const originOverhead = 200

// size estimates the memory of an interned origin. The Transport and Identity strings are shared,
// so they are not counted.
func (o *Origin) size() int64 {
	return int64(originOverhead + len(o.Owner) + len(o.Remote) + len(o.Value) + len(o.Resource))
}

var emptyOrigin = &Origin{}

func newOriginPool(seed uint64) originPool {
	return originPool{byID: newSlab[internedOrigin](), byValue: newIndex(), seed: seed}
}

func (p *originPool) hash(o *Origin) (hash uint32) {
	for _, field := range [...]string{o.Owner, o.Remote, o.Transport, o.Identity, o.Value, o.Resource} {
		hash = hashBytes(p.seed+uint64(hash), []byte(field))
	}
	return hash
}

// intern returns the ID of o, adding a copy if necessary, and increments its reference count.
func (p *originPool) intern(o *Origin) uint32 {
	if o == nil || *o == *emptyOrigin {
		return 0
	}
	hash := p.hash(o)
	for id := p.byValue.first(hash); id != 0; id = p.byValue.next(id) {
		if *p.at(id) == *o {
			return p.retain(id)
		}
	}
	copied := *o
	id := p.byID.alloc()
	*p.byID.at(id) = internedOrigin{&copied, 1}
	p.byValue.insert(id, hash)
	p.bytes += copied.size()
	return id
}

// cachedID returns the ID of an event's origin if the previous event had the same pointer, or 0.
// Comparing pointers is safe because an event's origin is immutable.
func (p *originPool) cachedID(o *Origin) uint32 {
	if o != nil && o == p.lastEventOrigin {
		return p.lastID
	}
	return 0
}

// cacheID remembers the ID of an event's origin for cachedID.
func (p *originPool) cacheID(o *Origin, id uint32) {
	p.lastEventOrigin = o
	p.lastID = id
}

// retain increments the reference count of origin id, and returns id.
func (p *originPool) retain(id uint32) uint32 {
	if id != 0 {
		p.byID.at(id).refCount++
	}
	return id
}

func (p *originPool) release(id uint32) {
	if id == 0 {
		return
	}
	u := p.byID.at(id)
	u.refCount--
	if u.refCount > 0 {
		return
	}
	p.bytes -= u.origin.size()
	*u = internedOrigin{}
	p.byValue.remove(id)
	p.byID.release(id)
	if id == p.lastID {
		p.cacheID(nil, 0)
	}
}

func (p *originPool) at(id uint32) *Origin {
	if id == 0 {
		return emptyOrigin
	}
	return p.byID.at(id).origin
}
