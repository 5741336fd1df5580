package locks

// originPool interns origins, with a reference count of the sessions and claims that use each. ID 0
// is the empty origin.
type originPool struct {
	byID    []internedOrigin
	freeIDs []uint32
	byValue map[Origin]uint32
	bytes   int64 // estimated memory of all interned origins

	// A one-entry cache for Apply: the last event's Origin pointer, its interned copy and its ID.
	// Consecutive events usually share the pointer, and the map lookup would take a tenth of the
	// time to apply them.
	lastEventOrigin, lastInterned *Origin
	lastID                        uint32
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
	return int64(originOverhead + len(o.Owner) + len(o.Remote) + len(o.Value))
}

var emptyOrigin = &Origin{}

func newOriginPool() originPool {
	return originPool{byID: []internedOrigin{{origin: emptyOrigin}}, byValue: map[Origin]uint32{}}
}

// intern returns the ID of o, adding a copy if necessary, and increments its reference count.
func (p *originPool) intern(o *Origin) uint32 {
	if o == nil || *o == *emptyOrigin {
		return 0
	}
	if id, ok := p.byValue[*o]; ok {
		p.byID[id].refCount++
		return id
	}
	copied := *o
	var id uint32
	if n := len(p.freeIDs); n > 0 {
		id = p.freeIDs[n-1]
		p.freeIDs = p.freeIDs[:n-1]
	} else {
		id = uint32(len(p.byID))
		p.byID = append(p.byID, internedOrigin{})
	}
	p.byID[id] = internedOrigin{&copied, 1}
	p.byValue[copied] = id
	p.bytes += copied.size()
	return id
}

// cachedID returns the ID of an event's origin if the previous event had the same pointer, or 0.
// Comparing pointers is safe because an event's origin is immutable.
func (p *originPool) cachedID(o *Origin) uint32 {
	if o != nil && o == p.lastEventOrigin && p.byID[p.lastID].origin == p.lastInterned {
		return p.lastID
	}
	return 0
}

// cacheID remembers the ID of an event's origin for cachedID.
func (p *originPool) cacheID(o *Origin, id uint32) {
	p.lastEventOrigin = o
	p.lastInterned = p.byID[id].origin
	p.lastID = id
}

// retain increments the reference count of origin id, and returns id.
func (p *originPool) retain(id uint32) uint32 {
	if id != 0 {
		p.byID[id].refCount++
	}
	return id
}

func (p *originPool) release(id uint32) {
	if id == 0 {
		return
	}
	u := &p.byID[id]
	u.refCount--
	if u.refCount == 0 {
		delete(p.byValue, *u.origin)
		p.bytes -= u.origin.size()
		*u = internedOrigin{}
		p.freeIDs = append(p.freeIDs, id)
	}
}

func (p *originPool) at(id uint32) *Origin { return p.byID[id].origin }
