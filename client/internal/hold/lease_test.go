package hold

import (
	"testing"
	"time"
)

// The events in the life of a request. One that was dropped may still be executed.
const (
	send = iota
	execute
	answer
	drop
)

type event struct{ kind, request int }

// eachHistory calls check with every order of the events of up to three requests, and returns their
// number.
func eachHistory(check func([]event)) (count int) {
	var happened [3][4]bool
	var explore func([]event)
	explore = func(history []event) {
		count++
		check(history)
		for i, did := range happened {
			open := did[send] && !did[answer] && !did[drop]
			for kind, possible := range [...]bool{send: i == 0 || happened[i-1][send], execute: did[send], answer: open && did[execute], drop: open} {
				if possible && !did[kind] {
					happened[i][kind] = true
					explore(append(history, event{kind, i}))
					happened[i][kind] = false
				}
			}
		}
	}
	explore(make([]event, 0, 9))
	return count
}

func TestUntilNeverExceedsTheServersLease(t *testing.T) {
	const short, long = 2 * time.Second, 20 * time.Second
	kinds := []Extension{{Length: short, Plain: true}, {Length: long, Plain: true}, {Length: short}, {Length: long}}
	histories := 0
	for i := range 64 {
		histories += eachHistory(func(history []event) {
			extensions := [3]Extension{kinds[i&3], kinds[i>>2&3], kinds[i>>4]}
			var l Lease[instant, int]
			var sent [3]instant
			server := 10 * time.Second
			l.Granted(0, server)
			for step, e := range history {
				now, x := instant(step)*100*time.Millisecond, &extensions[e.request]
				switch e.kind {
				case send:
					sent[e.request] = now
					l.Sent(x, now)
				case execute:
					if x.Plain || now+x.Length > server {
						server = now + x.Length
					}
				case answer:
					l.Extended(x, sent[e.request], x.Length, true)
				case drop:
					l.Failed(x, true)
				}
			}
			if l.Until() > server {
				t.Fatalf("%+v after %v: until %v, but %v at the server", extensions, history, l.Until(), server)
			}
		})
	}
	if histories != 976_704 {
		t.Errorf("%d histories", histories)
	}
}

// A longer lease has a longer margin, of which a late response may leave nothing.
func TestLateResponseNeverBringsTheLossForward(t *testing.T) {
	l := Lease[instant, int]{AutoExtend: true}
	late := &Extension{Length: time.Minute}
	l.Sent(late, 0)
	l.Granted(55*time.Second, 3*time.Second) // as the renewals have left it
	before := l.LostAt()
	l.Extended(late, 0, time.Minute, false)
	if l.LostAt() < before {
		t.Errorf("lost at %v instead of %v", l.LostAt(), before)
	}
}
