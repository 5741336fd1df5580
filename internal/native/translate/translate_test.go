package translate

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/wire"
)

var rewrite = flag.Bool("rewrite", false, "update the golden file")

// Every reply code of the table has an entry in frameForCode. A golden file records each mapping,
// so that a change is noticed.
func TestEveryReplyCodeIsMapped(t *testing.T) {
	m := NewErrorMessages(24*time.Hour, 65_536)
	var got strings.Builder
	for _, code := range locks.Codes() {
		if int(code) >= len(frameForCode) {
			t.Errorf("%v has no row in frameForCode", code)
			continue
		}
		r := locks.Reply{Code: code, Op: locks.OpAcquire, Key: []byte("k"), Token: 8, Slots: 3, Waiters: 2, Lease: time.Second}
		if frameForCode[code].kind == kindPush {
			r.Op, r.Reason = 0, locks.ByExpiry
		}
		if code >= locks.NoSuchResource && code <= locks.UpgradeNeeded {
			r.Detail = "the table's text"
		}
		var frame wire.Reply
		if !m.FillFrame(&r, &frame) {
			fmt.Fprintf(&got, "%v: not told\n", code)
			continue
		}
		if frame.Status == wire.StatusError && len(frame.Message) == 0 {
			t.Errorf("%v has no message", code)
		}
		fmt.Fprintf(&got, "%v: %c %s %s\n", code, frame.Op, formatStatus(frame.Status), formatFields(&frame))
	}
	const file = "testdata/codes.golden"
	if *rewrite {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got.String() != string(want) {
		t.Errorf("got\n%s\nwant\n%s", &got, want)
	}
}

func formatStatus(s wire.Status) string {
	if s == wire.StatusPush {
		return "push"
	}
	return string(rune(s))
}

func formatFields(r *wire.Reply) string {
	if r.Status == wire.StatusError {
		return fmt.Sprintf("%d %s", r.Code, r.Message)
	}
	return fmt.Sprintf("token=%d lease=%d waiters=%d", r.Token, r.LeaseMS, r.Waiters)
}

// The wire flags have the same bits as the table's, because FillCommand converts them with a cast.
func TestFlags(t *testing.T) {
	for w, l := range map[wire.Flags]locks.Flags{
		wire.FlagTry: locks.Try, wire.FlagRetry: locks.Retry, wire.FlagShared: locks.Shared,
		wire.FlagBound: locks.Bound, wire.FlagContended: locks.Contended,
	} {
		if locks.Flags(w) != l {
			t.Errorf("wire flag %v is %d for the table, %d here", w, l, w)
		}
	}
}

// Only the protocol's three reasons for a lost lock are pushed to a client.
func TestLostReasons(t *testing.T) {
	m := NewErrorMessages(time.Hour, 1)
	told := map[locks.Reason]wire.Reason{
		locks.ByExpiry: wire.ReasonExpired, locks.ByForce: wire.ReasonForced, locks.BySupersede: wire.ReasonSuperseded,
	}
	for reason := range locks.Reason(32) {
		var frame wire.Reply
		ok := m.FillFrame(&locks.Reply{Code: locks.Lost, Reason: reason}, &frame)
		if letter, want := told[reason]; ok != want || frame.Reason != letter {
			t.Errorf("%v: told %v with %q, want %v with %q", reason, ok, frame.Reason, want, letter)
		}
	}
}

func TestAReusedFrameKeepsNoSlotNumbers(t *testing.T) {
	m := NewErrorMessages(time.Hour, 1)
	var frame wire.Reply
	for _, more := range []locks.MoreSlots{"\x00\x01", ""} {
		m.FillFrame(&locks.Reply{Op: locks.OpAcquire, Code: locks.Granted, Slot: 1, MoreSlots: more}, &frame)
		if string(frame.MoreSlots) != string(more) {
			t.Errorf("MoreSlots = %q, want %q", frame.MoreSlots, more)
		}
	}
}

func TestMillisRoundsDown(t *testing.T) {
	for d, want := range map[time.Duration]uint32{
		-time.Second: 0, 0: 0, time.Millisecond - 1: 0, 1999 * time.Microsecond: 1, 24 * time.Hour: 86_400_000,
		100 * 24 * time.Hour: 1<<32 - 1,
	} {
		if got := Millis(d); got != want {
			t.Errorf("millis(%v) = %d, want %d", d, got, want)
		}
	}
}
