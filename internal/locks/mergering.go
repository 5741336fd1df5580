package locks

// mergeRing is a ring buffer of recent facts that only a merge needs. It is trimmed together with
// the tombstones, because no peer can then have a state that predates them.
type mergeRing[T any] struct {
	entries     []ringEntry[T] // its length is a power of two, or 0
	head, count int
}

type ringEntry[T any] struct {
	value          T
	tombstoneIndex uint64 // tombstoneLog.next when it was added
}

// Capacity limits of a mergeRing. A full one (6 MB) drops its oldest entry, and an emptied one is
// freed if it has grown beyond minRingEntries.
const (
	minRingEntries = 1 << 10
	maxRingEntries = 1 << 18
)

func (l *mergeRing[T]) add(value T, tombstoneIndex uint64) {
	if l.count == len(l.entries) && l.count < maxRingEntries {
		grown := make([]ringEntry[T], max(2*l.count, minRingEntries))
		copy(grown[copy(grown, l.entries[l.head:]):], l.entries[:l.head])
		l.entries, l.head = grown, 0
	}
	if l.count == maxRingEntries {
		l.head, l.count = (l.head+1)&(maxRingEntries-1), l.count-1
	}
	l.entries[(l.head+l.count)&(len(l.entries)-1)] = ringEntry[T]{value, tombstoneIndex}
	l.count++
}

// at returns the i-th oldest value.
func (l *mergeRing[T]) at(i int) *T { return &l.entries[(l.head+i)&(len(l.entries)-1)].value }

// trim drops the values that were added before that tombstone index.
func (l *mergeRing[T]) trim(tombstoneIndex uint64) {
	for l.count > 0 && l.entries[l.head].tombstoneIndex < tombstoneIndex {
		l.head, l.count = (l.head+1)&(len(l.entries)-1), l.count-1
	}
	if l.count == 0 && len(l.entries) > minRingEntries {
		*l = mergeRing[T]{}
	}
}
