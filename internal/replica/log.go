package replica

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
)

// EventHeaderSize is the size of the header before each event in a run. The header is a big-endian
// u32 with the event's length. Its top bit marks the event as joined to the previous one, on which
// its encoding may depend; a run is never split between the two. The size is fixed so that an
// encoder can reserve it and fill it in afterwards.
const EventHeaderSize = 4

const joinedBit = 1 << 31

// SetEventHeader fills in the header of the event in b, which starts with the reserved header
// bytes.
func SetEventHeader(b []byte, joined bool) {
	head := uint32(len(b) - EventHeaderSize)
	if joined {
		head |= joinedBit
	}
	binary.BigEndian.PutUint32(b, head)
}

// AppendEvent appends an encoded event, not joined to the previous one, to a run.
func AppendEvent(run, event []byte) []byte {
	run = binary.BigEndian.AppendUint32(run, uint32(len(event)))
	return append(run, event...)
}

// NextEvent splits the first event off a run. ok is false if the run is empty or truncated.
func NextEvent(run []byte) (event, rest []byte, ok bool) {
	if len(run) < EventHeaderSize {
		return nil, nil, false
	}
	n := binary.BigEndian.Uint32(run) &^ joinedBit
	if uint64(n) > uint64(len(run)-EventHeaderSize) {
		return nil, nil, false
	}
	end := EventHeaderSize + int(n)
	return run[EventHeaderSize:end:end], run[end:], true
}

// countEvents returns the number of events in a run. ok is false if an event is truncated or the
// first is joined to a missing predecessor.
func countEvents(run []byte) (n int, ok bool) {
	if len(run) > 0 && run[0]&(joinedBit>>24) != 0 {
		return 0, false
	}
	for len(run) > 0 {
		if _, run, ok = NextEvent(run); !ok {
			return n, false
		}
		n++
	}
	return n, true
}

// eventLog holds recent events in wire format. All peers share it, each stream reading at its own
// pace. When the log is full the oldest events are evicted, and a peer that still needed them gets
// a snapshot. trimTo frees events earlier once every peer has them.
type eventLog struct {
	buf    pagedBuffer
	tail   logCursor // the oldest retained event
	head   logCursor // where the next event is appended
	epochs []logEpoch
	marks  []logCursor // sparse index, so that a lookup need not scan from the tail; entries are 1 to 2 × markInterval events apart
}

// logCursor locates an event by its index across all epochs and its byte offset.
type logCursor struct {
	index  int64
	offset uint64
}

// logEpoch records where an epoch begins in the log. Its event seq has index start + seq - 1.
type logEpoch struct {
	epoch   Epoch
	start   int64
	lineage Lineage
}

// markInterval is the minimum number of events between marks. No mark is placed inside a run of at
// most this length, so a typical run is appended without being parsed.
const markInterval = 256

func newEventLog(bytes int) eventLog {
	size := uint64(1 << 10)
	for size < uint64(bytes) {
		size <<= 1
	}
	return eventLog{buf: newPagedBuffer(size)}
}

// reset discards all events and epochs. The next event appended follows position p.
func (l *eventLog) reset(p Position, lineage Lineage) {
	l.discardAll()
	l.epochs = append(l.epochs[:0], logEpoch{p.Epoch, l.head.index - int64(p.Seq), lineage})
}

// beginEpoch starts a new epoch after the last event.
func (l *eventLog) beginEpoch(e Epoch, lineage Lineage) {
	l.epochs = append(l.epochs, logEpoch{e, l.head.index, lineage})
	l.pruneEpochs()
}

// append adds a valid run of n events. A run larger than the log leaves it empty, so lagging peers
// will need a snapshot.
func (l *eventLog) append(run []byte, n int) {
	if uint64(len(run)) > l.buf.capacity {
		l.head = logCursor{l.head.index + int64(n), l.head.offset}
		l.discardAll()
		l.pruneEpochs()
		return
	}
	for l.head.offset+uint64(len(run))-l.tail.offset > l.buf.capacity {
		l.evictOldest()
	}
	l.buf.write(l.head.offset, run)
	for ; n > markInterval; n-- {
		l.markHead()
		size := EventHeaderSize + int(binary.BigEndian.Uint32(run)&^joinedBit)
		l.head = logCursor{l.head.index + 1, l.head.offset + uint64(size)}
		run = run[size:]
	}
	l.markHead()
	l.head = logCursor{l.head.index + int64(n), l.head.offset + uint64(len(run))}
	l.pruneEpochs()
	l.pruneMarks()
}

// markHead adds the head to the sparse index if the last mark is at least markInterval events
// behind.
func (l *eventLog) markHead() {
	if n := len(l.marks); n == 0 || l.head.index-l.marks[n-1].index >= markInterval {
		l.marks = append(l.marks, l.head)
	}
}

// discardAll discards all events but keeps the epochs.
func (l *eventLog) discardAll() {
	l.marks = l.marks[:0]
	l.moveTail(l.head)
}

func (l *eventLog) moveTail(to logCursor) {
	l.buf.free(l.tail.offset, to.offset)
	l.tail = to
}

// evictOldest discards the oldest events, up to the next mark. Evicting them one by one would read
// each header from cold memory, a cache miss per appended event.
func (l *eventLog) evictOldest() {
	i := sort.Search(len(l.marks), func(i int) bool { return l.marks[i].index > l.tail.index })
	if i < len(l.marks) {
		l.moveTail(l.marks[i])
		return
	}
	l.moveTail(l.nextCursor(l.tail))
}

// trimTo frees the events up to position p, which every peer has, rounding down to a mark. Their
// pages are reused for new events.
func (l *eventLog) trimTo(p Position) {
	last := l.epochs[len(l.epochs)-1]
	if p.Epoch != last.epoch || l.head.offset-l.tail.offset < 2*l.buf.pageSize {
		return
	}
	upto := last.start + int64(p.Seq)
	if i := sort.Search(len(l.marks), func(i int) bool { return l.marks[i].index > upto }); i > 0 && l.marks[i-1].index > l.tail.index {
		l.moveTail(l.marks[i-1])
		l.pruneEpochs()
		l.pruneMarks()
	}
}

// nextCursor returns the cursor of the event after the one at c.
func (l *eventLog) nextCursor(c logCursor) logCursor {
	return logCursor{c.index + 1, c.offset + l.eventSizeAt(c.offset)}
}

func (l *eventLog) eventSizeAt(at uint64) uint64 {
	return EventHeaderSize + uint64(l.headerAt(at)&^joinedBit)
}

func (l *eventLog) headerAt(at uint64) uint32 {
	if here := l.buf.restOfPage(at); len(here) >= EventHeaderSize {
		return binary.BigEndian.Uint32(here)
	}
	var head [EventHeaderSize]byte
	return binary.BigEndian.Uint32(l.buf.read(at, at+EventHeaderSize, head[:0]))
}

// isJoined reports whether the event at c is joined to its predecessor, so that no run may start
// with it.
func (l *eventLog) isJoined(c logCursor) bool {
	return c != l.head && l.headerAt(c.offset)&joinedBit != 0
}

// pruneEpochs removes the epochs that ended before the tail. The last epoch always remains.
func (l *eventLog) pruneEpochs() {
	n := 0
	for n+1 < len(l.epochs) && l.epochs[n+1].start < l.tail.index {
		n++
	}
	l.epochs = l.epochs[:copy(l.epochs, l.epochs[n:])]
}

// pruneMarks removes the older half of the marks once all of them are before the tail. The last
// mark always remains, because the next is spaced from it.
func (l *eventLog) pruneMarks() {
	if half := len(l.marks) / 2; half > 0 && l.marks[half-1].index < l.tail.index {
		l.marks = l.marks[:copy(l.marks, l.marks[half:])]
	}
}

// cursorAfter returns the cursor of the event after position p. It returns false if p is not in the
// log, or if that event is joined to the one at p, since no state can stop between the two.
func (l *eventLog) cursorAfter(p Position) (logCursor, bool) {
	for i, e := range slices.Backward(l.epochs) {
		if e.epoch != p.Epoch {
			continue
		}
		if p.Seq > Seq(l.epochEnd(i)-e.start) {
			return logCursor{}, false
		}
		return l.cursorAtIndex(e.start + int64(p.Seq))
	}
	return logCursor{}, false
}

// epochEnd returns the index of the first event after l.epochs[i].
func (l *eventLog) epochEnd(i int) int64 {
	if i+1 < len(l.epochs) {
		return l.epochs[i+1].start
	}
	return l.head.index
}

func (l *eventLog) cursorAtIndex(index int64) (logCursor, bool) {
	if index < l.tail.index || index > l.head.index {
		return logCursor{}, false
	}
	if index == l.head.index {
		return l.head, true
	}
	c := l.tail
	lo, hi := 0, len(l.marks)
	for lo < hi {
		if mid := (lo + hi) / 2; l.marks[mid].index <= index {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if lo > 0 && l.marks[lo-1].index > c.index {
		c = l.marks[lo-1]
	}
	for c.index < index {
		c = l.nextCursor(c)
	}
	return c, !l.isJoined(c)
}

// logSegment is a run of events from one epoch, as read from the log.
type logSegment struct {
	epoch        Epoch
	firstSeq     Seq
	prevEpochEnd Position // if firstSeq is 1, the end of the previous epoch
	lineage      Lineage  // if firstSeq is 1, the epoch's lineage
	events       []byte
}

// read appends events of a single epoch to dst, from c to before index upto. It reads at most max
// bytes, but at least one event and those joined to it. ok is false if c has been evicted. At the
// head of the log the segment is empty.
func (l *eventLog) read(c logCursor, upto int64, max int, dst []byte) (p logSegment, next logCursor, ok bool) {
	if c.index < l.tail.index {
		return logSegment{}, c, false
	}
	if c.index > l.head.index {
		panic(fmt.Sprintf("replica: log read at event %d, its head is %d", c.index, l.head.index))
	}
	if c.index >= min(upto, l.head.index) {
		return logSegment{}, c, true
	}
	i := len(l.epochs) - 1
	for l.epochs[i].start > c.index {
		i--
	}
	p.epoch, p.firstSeq = l.epochs[i].epoch, Seq(c.index-l.epochs[i].start+1)
	if p.firstSeq == 1 {
		p.lineage = l.epochs[i].lineage
		if i > 0 {
			p.prevEpochEnd = Position{l.epochs[i-1].epoch, Seq(l.epochs[i].start - l.epochs[i-1].start)}
		}
	}
	next = l.segmentEnd(c, min(upto, l.epochEnd(i)), max)
	p.events = l.buf.read(c.offset, next.offset, dst)
	return p, next, true
}

// segmentEnd returns the end of a segment that starts at c: no later than index upto, and within
// max bytes unless the first group of joined events is longer.
func (l *eventLog) segmentEnd(c logCursor, upto int64, max int) logCursor {
	if upto == l.head.index && l.head.offset-c.offset <= uint64(max) {
		return l.head // the common case needs no scan
	}
	next := c
	for at := c; at.index < upto; {
		at = l.nextCursor(at)
		if next != c && at.offset-c.offset > uint64(max) {
			break
		}
		if at.index == upto || !l.isJoined(at) {
			next = at
		}
	}
	return next
}
