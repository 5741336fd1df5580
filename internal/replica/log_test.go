package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestLogMatchesModel compares the log with a plain list of all events, under random operations.
func TestLogMatchesModel(t *testing.T) {
	for seed := range uint64(200) {
		if err := compareLogWithModel(rand.New(rand.NewPCG(seed, 0))); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

type modelEvent struct {
	pos    Position
	event  string
	joined bool
}

func compareLogWithModel(r *rand.Rand) error {
	l := newEventLog(1 << (10 + r.IntN(7)))
	pos := Position{5, Seq(r.IntN(3))}
	l.reset(pos, nil)
	ends := map[Epoch]Position{5: {}}
	var list []modelEvent
	for step := range 400 {
		switch r.IntN(12) {
		case 0:
			ends[pos.Epoch+1] = pos
			pos = Position{Epoch: pos.Epoch + 1}
			l.beginEpoch(pos.Epoch, nil)
			fallthrough
		default:
			var run []byte
			events := 1 + r.IntN(4)
			if r.IntN(50) == 0 {
				events = r.IntN(3 * markInterval)
			}
			for range events {
				pos.Seq++
				e := fmt.Sprintf("%d.%d.%0*d", pos.Epoch, pos.Seq, r.IntN(40), 0)
				joined := len(run) > 0 && r.IntN(3) > 0
				list = append(list, modelEvent{pos, e, joined})
				start := len(run)
				run = AppendEvent(run, []byte(e))
				SetEventHeader(run[start:], joined)
			}
			l.append(run, events)
		}
		if i := len(list) - 1 - r.IntN(min(len(list), 300)); r.IntN(3) == 0 {
			before := l.tail
			l.trimTo(list[i].pos)
			if needed := l.head.index - int64(len(list)-1-i); l.tail != before && l.tail.index > needed {
				return fmt.Errorf("step %d: event %d is gone, though a peer needs those from %d on", step, l.tail.index-1, needed)
			}
		}
		if step%10 == 0 {
			if err := checkReadToHead(r, &l, list, ends); err != nil {
				return fmt.Errorf("step %d: %w", step, err)
			}
		}
	}
	return nil
}

// checkReadToHead reads the log from a random recent position to its head and compares it with the
// list.
func checkReadToHead(r *rand.Rand, l *eventLog, list []modelEvent, ends map[Epoch]Position) error {
	i := len(list) - 1 - r.IntN(min(len(list), 40))
	c, ok := l.cursorAfter(list[i].pos)
	if i+1 < len(list) && list[i+1].joined {
		if ok {
			return fmt.Errorf("%v is found, though what follows is joined to it", list[i].pos)
		}
		return nil
	}
	if !ok {
		if int64(len(list)-1-i) <= l.head.index-l.tail.index {
			return fmt.Errorf("%v is not found, though its successor is kept", list[i].pos)
		}
		return nil
	}
	for i++; i < len(list); {
		maxBytes := 1 + r.IntN(400)
		p, next, ok := l.read(c, 1<<62, maxBytes, nil)
		if !ok || len(p.events) == 0 {
			return fmt.Errorf("lost before %v", list[i].pos)
		}
		if p.firstSeq == 1 && p.prevEpochEnd != ends[p.epoch] {
			return fmt.Errorf("epoch %d follows %v, want %v", p.epoch, p.prevEpochEnd, ends[p.epoch])
		}
		n, err := checkSegment(p, list[i:], maxBytes)
		if err != nil {
			return err
		}
		i += n
		c = next
	}
	if c != l.head {
		return errors.New("the list is at its end, the log is not")
	}
	return nil
}

// checkSegment checks that a segment matches the start of list, and returns its number of events.
func checkSegment(p logSegment, list []modelEvent, maxBytes int) (n int, err error) {
	first := 0 // size of the first group of joined events
	for run := p.events; len(run) > 0; n++ {
		var e []byte
		e, run, _ = NextEvent(run)
		if at := (Position{p.epoch, p.firstSeq + Seq(n)}); string(e) != list[n].event || at != list[n].pos {
			return 0, fmt.Errorf("read %s at %v, want %s at %v", e, at, list[n].event, list[n].pos)
		}
		if first == 0 && (len(run) == 0 || !list[n+1].joined) {
			first = len(p.events) - len(run)
		}
	}
	if len(p.events) > max(maxBytes, first) {
		return 0, fmt.Errorf("%d bytes, at most %d", len(p.events), maxBytes)
	}
	if _, ok := countEvents(p.events); !ok || n < len(list) && list[n].joined {
		return 0, fmt.Errorf("%v was cut off from what it joined on", list[n].pos)
	}
	return n, nil
}

func TestLogRunLargerThanTheLog(t *testing.T) {
	l := newEventLog(1 << 10)
	l.reset(Position{1, 0}, nil)
	l.append(AppendEvent(nil, []byte("a")), 1)
	l.append(AppendEvent(nil, make([]byte, 2<<10)), 1)
	if _, ok := l.cursorAfter(Position{1, 1}); ok {
		t.Error("what was not kept is found")
	}
	if c, ok := l.cursorAfter(Position{1, 2}); !ok || c != l.head {
		t.Error("the head is not found")
	}
}

// The log uses only a few pages while all peers keep up, and releases its memory after a lagging
// peer catches up.
func TestLogStaysSmallWhilePeersKeepUp(t *testing.T) {
	l := newEventLog(1 << 20)
	at := Position{Epoch: 1}
	l.reset(at, nil)
	run := AppendEvent(nil, make([]byte, 60))
	fill := func(bytes int, inSync bool) (pages int) {
		for ; bytes > 0; bytes -= len(run) {
			l.append(run, 1)
			if at.Seq++; inSync {
				l.trimTo(at)
			}
		}
		for _, page := range l.buf.pages {
			if page != nil {
				pages++
			}
		}
		return pages + len(l.buf.freePages)
	}
	if n := fill(10<<20, true); n > 8 {
		t.Errorf("%d pages of 4 KB for a log that nobody needs", n)
	}
	if n := fill(10<<20, false); n < 256 {
		t.Errorf("%d pages of 4 KB for a log of a megabyte that somebody needs", n)
	}
	if n := fill(64<<10, true); n > maxFreePages+8 {
		t.Errorf("%d pages of 4 KB are kept after that", n)
	}
}

func BenchmarkLogAppend(b *testing.B) {
	l := newEventLog(1 << 20)
	l.reset(Position{1, 0}, nil)
	run := AppendEvent(nil, make([]byte, 60))
	b.ReportAllocs()
	for b.Loop() {
		l.append(run, 1)
	}
}
