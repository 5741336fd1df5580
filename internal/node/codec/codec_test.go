package codec

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// randomEvent returns an event with the fields of its kind set. Durations are whole microseconds,
// so that they survive encoding.
func randomEvent(r *rand.Rand, keys []string, origins []*locks.Origin) locks.Event {
	kinds := []locks.EventKind{
		locks.EventEpoch, locks.EventGrant, locks.EventExtend, locks.EventEnd, locks.EventEnqueue, locks.EventDequeue,
		locks.EventClear, locks.EventReset, locks.EventTombstone, locks.EventTrim, locks.EventOutcomes, locks.EventVersion, locks.EventPrepend,
		locks.EventTicketOutcomes, locks.EventSentAgain,
	}
	ev := locks.Event{Kind: kinds[r.IntN(len(kinds))]}
	span := func() time.Duration { return time.Duration(r.Int64N(1<<40)) / time.Microsecond * time.Microsecond }
	ticket := func() (t locks.Ticket) {
		for i := range t {
			t[i] = byte(r.Uint32())
		}
		return t
	}
	token := locks.Token(r.Uint64N(replica.MaxPeerValue))
	if hasKey(ev.Kind) {
		ev.Key = []byte(keys[r.IntN(len(keys))])
	}
	switch ev.Kind {
	case locks.EventSentAgain:
		ev.Token, ev.Age = token, span()
	case locks.EventEpoch:
		ev.Token = token
	case locks.EventGrant:
		ev.Token, ev.Lease, ev.Slots, ev.Origin = token, span(), uint16(r.Uint32()), origins[r.IntN(len(origins))]
		if r.IntN(2) == 0 {
			ev.Ticket = ticket()
		}
		ev.Flags = locks.Shared | locks.Bound
		if r.IntN(4) == 0 {
			ev.Flags |= locks.Unclaimed
		}
		if r.IntN(2) == 0 {
			ev.Slot, ev.Flags = locks.Slot(r.Uint32()), ev.Flags|locks.Final*locks.Flags(r.IntN(2))
		}
	case locks.EventExtend:
		ev.Token, ev.Lease, ev.Flags = token, span(), locks.Unclaimed*locks.Flags(r.IntN(2))|locks.Final*locks.Flags(r.IntN(2))
	case locks.EventEnd:
		ev.Token, ev.Reason = token, locks.ByWithdrawal
		ev.Flags = locks.Unclaimed * locks.Flags(r.IntN(2))
	case locks.EventEnqueue, locks.EventPrepend:
		ev.Lease, ev.Wait, ev.Slots, ev.Ticket, ev.Origin = span(), span(), 1, ticket(), origins[r.IntN(len(origins))]
		ev.Flags = locks.Contended | locks.TicketUnsent*locks.Flags(r.IntN(2))
	case locks.EventDequeue:
		ev.Ticket, ev.Reason = ticket(), locks.ByTimeout
	case locks.EventTombstone:
		ev.Token, ev.Index = token, r.Uint64N(1<<40)
	case locks.EventClear, locks.EventTrim, locks.EventVersion:
		ev.Index = r.Uint64N(1 << 40)
	case locks.EventOutcomes, locks.EventTicketOutcomes:
		ev.Index, ev.Key = r.Uint64(), []byte(strings.Repeat("hash key", r.IntN(9)))
	}
	return ev
}

func TestOverdueRoundTrip(t *testing.T) {
	for _, flags := range []locks.Flags{0, locks.Unclaimed} {
		for _, want := range []locks.Event{
			{Kind: locks.EventGrant, Slots: 1, Origin: new(locks.Origin)},
			{Kind: locks.EventExtend},
		} {
			want.Key, want.Token, want.Flags, want.Overdue = []byte("k"), 8, flags, time.Second
			var e Encoder
			e.Encode([]locks.Event{want})
			b, _, _ := replica.NextEvent(e.run)
			var got locks.Event
			if _, err := new(Decoder).decodeEvent(b, &got); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("decoded %+v (%v), want %+v", got, err, want)
			}
		}
	}
}

func TestAgeRoundTrip(t *testing.T) {
	for _, want := range []locks.Event{
		{Lease: time.Second, Age: time.Hour},
		{Lease: time.Second, Waited: time.Minute, Flags: locks.Unclaimed},
		{Age: time.Hour, Waited: time.Minute},
		{Overdue: time.Second, Age: time.Hour},
	} {
		want.Kind, want.Key, want.Token, want.Slots, want.Origin = locks.EventGrant, []byte("k"), 8, 1, new(locks.Origin)
		b, _, _ := replica.NextEvent(new(Encoder).Encode([]locks.Event{want}))
		var got locks.Event
		if _, err := new(Decoder).decodeEvent(b, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("decoded %+v (%v), want %+v", got, err, want)
		}
	}
}

func TestEventsRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	keys := []string{"a", "jobs/nightly", strings.Repeat("k", locks.MaxKeyLength)}
	origins := []*locks.Origin{
		{Owner: "host/job", Remote: "10.0.0.1:4711", Transport: "native", Identity: "ops"},
		{Owner: "", Remote: "[::1]:1", Transport: "http"}, {Transport: "pigeon"}, new(locks.Origin),
		{Transport: "pigeon", Value: "10.0.0.1:80"}, {Transport: "ws", Value: strings.Repeat("v", locks.MaxValueLength)},
	}
	var e Encoder
	var d Decoder
	for range 400 {
		var events []locks.Event
		for range r.IntN(3 * maxGroupEvents) {
			ev := randomEvent(r, keys, origins)
			if n := len(events); n > 0 && r.IntN(2) == 0 { // similar to the previous event, to exercise delta encoding
				last := events[n-1]
				ev.Key, ev.Lease, ev.Origin, ev.Slot = last.Key, last.Lease, last.Origin, last.Slot
				ev.Age = last.Age
				if ev.Token = last.Token; last.Token != 0 {
					ev.Token += locks.Token(r.IntN(100))
				}
				ev.Kind, ev.Flags, ev.Reason, ev.Slots, ev.Ticket, ev.Wait, ev.Index = last.Kind, last.Flags, last.Reason, last.Slots, last.Ticket, last.Wait, last.Index
			}
			events = append(events, ev)
		}
		e.Reset()
		e.Encode(events)
		run := bytes.Clone(e.run)
		compareEvents(t, d.decodeAll(t, run), events)
		if len(events) > 0 { // a run must be decodable from any group boundary
			i, rest := cutRun(run, r.IntN(len(events)))
			compareEvents(t, new(Decoder).decodeAll(t, rest), events[i:])
		}
	}
}

func (d *Decoder) decodeAll(t *testing.T, run []byte) (events []locks.Event) {
	t.Helper()
	if unread := d.Each(run, func(ev *locks.Event) { events = append(events, *ev) }); unread != 0 {
		t.Fatalf("%d events could not be read", unread)
	}
	return events
}

func compareEvents(t *testing.T, got, want []locks.Event) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%d events of %d", len(got), len(want))
	}
	for i := range got {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Fatalf("event %d is\n%+v, was\n%+v", i, got[i], want[i])
		}
	}
}

// continuesGroup reports whether the first event of run is in the same group as the one before it.
func continuesGroup(run []byte) bool { return len(run) > 0 && run[0]&0x80 != 0 }

// cutRun skips n events and the rest of their group. It returns the number skipped and the
// remaining bytes.
func cutRun(run []byte, n int) (cut int, rest []byte) {
	for ; n > cut || continuesGroup(run); cut++ {
		_, run, _ = replica.NextEvent(run)
	}
	return cut, run
}

// An event omits the fields that repeat within its group.
func TestEventsAreDeltaEncoded(t *testing.T) {
	o := &locks.Origin{Owner: "host/job", Remote: "10.0.0.1:4711"}
	var e Encoder
	e.Reset()
	for i := range 2*maxGroupEvents + 1 {
		at := len(e.run)
		e.Add(&locks.Event{Kind: locks.EventGrant, Key: []byte{'k', byte(i)}, Token: locks.Token(1<<50 + 8*i), Slots: 1, Lease: time.Minute, Origin: o})
		if got, want := continuesGroup(e.run[at:]), i%maxGroupEvents != 0; got != want {
			t.Fatalf("event %d is joined: %v, want %v", i, got, want)
		}
		if size := len(e.run) - at; continuesGroup(e.run[at:]) && size != replica.EventHeaderSize+2+3+1+1 {
			t.Fatalf("event %d takes %d bytes", i, size)
		}
	}
}

func TestDurationRounding(t *testing.T) {
	var e Encoder
	e.Reset()
	e.Encode([]locks.Event{
		{Kind: locks.EventGrant, Key: []byte("k"), Lease: -time.Second},
		{Kind: locks.EventGrant, Key: []byte("k"), Lease: 1999},
		{Kind: locks.EventEnqueue, Key: []byte("k"), Wait: 1},
		{Kind: locks.EventEnqueue, Key: []byte("k"), Wait: 0},
	})
	want := []time.Duration{0, time.Microsecond, time.Microsecond, 0} // rounded down, except that a limited wait never becomes 0 (unlimited)
	var d Decoder
	i := 0
	d.Each(e.run, func(ev *locks.Event) {
		if got := ev.Lease + ev.Wait; got != want[i] {
			t.Errorf("span %d is %v, want %v", i, got, want[i])
		}
		i++
	})
}

func TestEventsAllocateNothing(t *testing.T) {
	o := &locks.Origin{Owner: "host/job", Remote: "10.0.0.1:4711", Transport: "native"}
	events := []locks.Event{
		{Kind: locks.EventGrant, Key: []byte("jobs/nightly"), Token: 1 << 50, Slots: 1, Lease: time.Minute, Origin: o},
		{Kind: locks.EventEnd, Key: []byte("jobs/nightly"), Token: 1 << 50, Reason: locks.ByRelease},
	}
	var e Encoder
	var d Decoder
	count := func(*locks.Event) {}
	round := func() {
		e.Reset()
		e.Encode(events)
		d.Each(e.run, count)
	}
	round()
	if n := testing.AllocsPerRun(100, round); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// FuzzEvents checks that no bytes from a peer can corrupt the table.
func FuzzEvents(f *testing.F) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 8 {
		var e Encoder
		e.Reset()
		for range 5 {
			ev := randomEvent(r, []string{"a", "b"}, []*locks.Origin{{Owner: "o"}})
			e.Add(&ev)
		}
		f.Add(bytes.Clone(e.run))
	}
	f.Fuzz(func(t *testing.T, run []byte) {
		cfg := locks.DefaultConfig()
		cfg.KeepTombstones = true
		table := locks.New(cfg)
		var d Decoder
		d.Each(run, func(ev *locks.Event) { table.Apply(0, ev) })
		if err := table.Check(); err != nil {
			t.Fatal(err)
		}
	})
}

func BenchmarkEvents(b *testing.B) {
	o := &locks.Origin{Owner: "host/job", Remote: "10.0.0.1:4711", Transport: "native"}
	events := []locks.Event{
		{Kind: locks.EventGrant, Key: []byte("jobs/nightly"), Token: 1 << 50, Slots: 1, Lease: time.Minute, Origin: o},
		{Kind: locks.EventEnd, Key: []byte("jobs/nightly"), Token: 1 << 50, Reason: locks.ByRelease},
	}
	var e Encoder
	b.Run("encode", func(b *testing.B) {
		for b.Loop() {
			e.Reset()
			e.Encode(events)
		}
	})
	var d Decoder
	b.Run("decode", func(b *testing.B) {
		for b.Loop() {
			d.Each(e.run, func(*locks.Event) {})
		}
	})
}
