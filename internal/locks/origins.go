package locks

// origins keeps each origin once, counted by the sessions and claims that name
// it. Number 0 is the empty origin.
type origins struct {
	list  []originUse
	free  []uint32
	known map[Origin]uint32
	bytes int64 // the sum of their sizes

	// What the last event of another node had: most have the same, by the same
	// pointer, and to look it up costs a tenth of applying them.
	event, kept *Origin
	id          uint32
}

type originUse struct {
	origin *Origin
	uses   int
}

// originOverhead is the memory of a kept origin besides its text: the struct, and its entries in list and known.
const originOverhead = 200

// size estimates the memory of a kept origin. Transport and Identity are shared with others.
func (o *Origin) size() int64 { return int64(originOverhead + len(o.Owner) + len(o.Remote)) }

var noOrigin = &Origin{}

func newOrigins() origins {
	return origins{list: []originUse{{origin: noOrigin}}, known: map[Origin]uint32{}}
}

// keep counts one more use of o and returns its number.
func (x *origins) keep(o *Origin) uint32 {
	if o == nil || *o == *noOrigin {
		return 0
	}
	if id, ok := x.known[*o]; ok {
		x.list[id].uses++
		return id
	}
	own := *o
	var id uint32
	if n := len(x.free); n > 0 {
		id = x.free[n-1]
		x.free = x.free[:n-1]
	} else {
		id = uint32(len(x.list))
		x.list = append(x.list, originUse{})
	}
	x.list[id] = originUse{&own, 1}
	x.known[own] = id
	x.bytes += own.size()
	return id
}

// ofEvent returns the number of the origin of another node's event where it is
// the last one's; 0 = not known. An event's origin is never changed.
func (x *origins) ofEvent(o *Origin) uint32 {
	if o != nil && o == x.event && x.list[x.id].origin == x.kept {
		return x.id
	}
	return 0
}

// tookEvent notes under which number the origin of an event is kept.
func (x *origins) tookEvent(o *Origin, id uint32) {
	x.event, x.kept, x.id = o, x.list[id].origin, id
}

// again counts one more use of a number.
func (x *origins) again(id uint32) uint32 {
	if id != 0 {
		x.list[id].uses++
	}
	return id
}

func (x *origins) drop(id uint32) {
	if id == 0 {
		return
	}
	u := &x.list[id]
	if u.uses--; u.uses == 0 {
		delete(x.known, *u.origin)
		x.bytes -= u.origin.size()
		*u = originUse{}
		x.free = append(x.free, id)
	}
}

func (x *origins) at(id uint32) *Origin { return x.list[id].origin }
