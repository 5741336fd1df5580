package client

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/fakeserver"
	"holdfast/wire"
)

func (h *harness) countUnusedLookups() (n int) {
	for _, r := range h.nodes[0].Requests(wire.OpAcquire) {
		if r.Options&wire.OptionUnused != 0 {
			n++
		}
	}
	return n
}

// A cancelled acquire is granted after its ticket was looked up, the response is lost, and the node
// is then unreachable for a while.
func TestCleanupLooksAgainWhenItsAcquireEndsUnanswered(t *testing.T) {
	for _, delay := range []time.Duration{2 * time.Second, 5900 * time.Millisecond, time.Minute} {
		for name, option := range map[string]AcquireOption{"generated": WithLease(time.Hour), "own": WithTicket(wire.Ticket{1})} {
			t.Run(fmt.Sprint(name, " ticket, after ", delay), func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					h.dial(WithReconnect(time.Second))
					s := h.nodes[0]
					s.SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
						if r.Options&wire.OptionUnused != 0 && r.Op == wire.OpAcquire { // as another node would, without a trace in this table
							c.Reply(r, wire.Reply{Status: wire.StatusCancelled})
						}
						return r.Op == wire.OpAcquire
					})
					ctx, cancel := context.WithCancel(h.Context())
					waiting := h.startAcquire(ctx, "jobs", WithLease(time.Hour), option)
					cancel()
					<-waiting
					time.Sleep(delay)
					s.SetHook(nil)
					late := s.Requests(wire.OpAcquire)[0]
					// The table withdraws a grant that it could not write, so another client receives this one.
					sink := h.newClient(h.addrs())
					_, err := sink.Acquire(h.Context(), "jobs", WithLease(time.Hour), WithTicket(late.Ticket))
					sink.Close()
					h.checkErr(err)
					h.startOutage(3 * time.Second)
					time.Sleep(10 * time.Second)
					if held := h.table().Holder("jobs") != 0; held != (name == "own") {
						h.Errorf("the key is held: %v", held)
					}
					h.checkCleanups(0, 0)
				})
			})
		}
	}
}

// A partitioned node may have granted the first try. Only the lookup makes a merge end that grant.
func TestTicketIsLookedUpAfterAnEarlierTryWentUnanswered(t *testing.T) {
	for _, ending := range []string{"cancelled", "timed out", "taken", "removed"} {
		for variant, want := range map[string]int{"dropped": 1, "answered": 0, "own ticket": 0} {
			t.Run(ending+", "+variant, func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					c := h.dial()
					h.table().Take("jobs", time.Hour)
					if variant != "answered" {
						h.nodes[0].SetHook(onFirstRequest(wire.OpAcquire, func(c *fakeserver.Conn, _ *wire.Request) { c.Cut() }))
					}
					var options []AcquireOption
					if variant == "own ticket" {
						options = append(options, WithTicket(wire.Ticket{1}), WithoutAutoExtend())
					}
					ctx, cancel := context.WithCancel(h.Context())
					defer cancel()
					acquire := c.Acquire
					switch ending {
					case "cancelled":
						time.AfterFunc(time.Second, cancel)
					case "timed out":
						options = append(options, WithWait(time.Second))
					case "taken":
						acquire = c.TryAcquire
					case "removed":
						time.AfterFunc(time.Second, func() { h.table().RemoveWaiter("jobs") })
					}
					acquire(ctx, "jobs", options...)
					synctest.Wait()
					if got := h.countUnusedLookups(); got != want {
						h.Errorf("%d lookups, want %d", got, want)
					}
					h.checkCleanups(0, 0)
				})
			})
		}
	}
}

// foundToken is the grant that scriptAcquires lets a lookup find.
const foundToken = 7

// endRequest ends r in the named way.
func endRequest(c *fakeserver.Conn, r *wire.Request, how string) {
	replies := map[string]wire.Reply{
		"doubted":     {Status: wire.StatusMoved, InDoubt: true},
		"redirected":  {Status: wire.StatusMoved},
		"replaced":    {Status: wire.StatusCancelled, Replaced: true},
		"granted":     {Status: wire.StatusGranted, Token: 1, LeaseMS: 30_000},
		"found":       {Status: wire.StatusGranted, Token: foundToken, LeaseMS: 30_000},
		"taken":       {Status: wire.StatusNotGranted},
		"removed":     {Status: wire.StatusCancelled},
		"unavailable": errorReply(wire.CodeUnavailable),
		"mismatch":    errorReply(wire.CodeMismatch),
		"limit":       errorReply(wire.CodeLimit),
		"forbidden":   errorReply(wire.CodeNotAllowed),
	}
	if how == "dropped" {
		c.Cut()
	} else if how != "pending" {
		c.Reply(r, replies[how])
	}
}

// scriptAcquires dials, and ends each acquire in the next of the named ways. Lookups have a list of
// their own, after which they find foundToken. It returns a function that ends the last acquire.
func (h *harness) scriptAcquires(acquires, lookups string) (endLast func(how string)) {
	s := h.nodes[0]
	s.Features |= wire.FeatureLossless // nothing is replayed
	endings := map[bool][]string{false: strings.Fields(acquires), true: strings.Fields(lookups)}
	s.SetHook(func(c *fakeserver.Conn, r *wire.Request) bool {
		if r.Op != wire.OpAcquire {
			return false
		}
		isLookup := r.Options&wire.OptionUnused != 0
		next := append(endings[isLookup], "found")
		endings[isLookup] = next[1:]
		endRequest(c, r, next[0])
		return true
	})
	h.dial()
	return func(how string) {
		r := s.Requests(wire.OpAcquire)[len(strings.Fields(acquires))-1]
		endRequest(s.Conns()[r.Conn], &r.Request, how)
	}
}

// checkReleased fails unless the cleanups end after releasing each token that want marks, once.
func (h *harness) checkReleased(want map[uint64]bool) {
	h.Helper()
	time.Sleep(3 * time.Second)
	for _, r := range h.nodes[0].Requests(wire.OpRelease) {
		if r.Token != 0 && !want[r.Token] {
			h.Errorf("an unexpected release of token %d", r.Token)
		}
		delete(want, r.Token)
	}
	for token, missing := range want {
		if missing {
			h.Errorf("token %d was not released", token)
		}
	}
	h.checkCleanups(0, 0)
}

// acquireKinds acquire "jobs", and report whether they got it.
var acquireKinds = map[string]func(context.Context, *Client) bool{
	"wait": func(ctx context.Context, c *Client) bool { return succeeded(c.Acquire(ctx, "jobs")) },
	"limited wait": func(ctx context.Context, c *Client) bool {
		return succeeded(c.Acquire(ctx, "jobs", WithWait(time.Minute)))
	},
	"try":   func(ctx context.Context, c *Client) bool { return succeeded(c.TryAcquire(ctx, "jobs")) },
	"token": func(ctx context.Context, c *Client) bool { return succeeded(c.TryAcquireToken(ctx, "jobs")) },
	"batch": func(ctx context.Context, c *Client) bool {
		locks, _ := c.TryAcquireEach(ctx, []string{"jobs"})
		return len(locks) == 1 && locks[0] != nil
	},
	"own ticket": func(ctx context.Context, c *Client) bool {
		return succeeded(c.Acquire(ctx, "jobs", WithTicket(wire.Ticket{1}), WithoutAutoExtend()))
	},
	"own decline": func(ctx context.Context, c *Client) bool {
		return succeeded(c.TryAcquireToken(ctx, "jobs", DeclineOnly()))
	},
}

func succeeded(_ any, err error) bool { return err == nil }

func TestWhichAcquiresAreWithdrawn(t *testing.T) {
	// What happens to the first requests, and whether a node may have granted one of them.
	for beginning, unanswered := range map[string]bool{
		"": false, "unavailable": false, "dropped": true, "doubted": true, "dropped redirected": true, "doubted unavailable": true,
	} {
		for kind, acquire := range acquireKinds {
			mayWithdraw := !strings.HasPrefix(kind, "own")
			for _, ending := range []string{"granted", "taken", "removed", "mismatch", "limit"} {
				t.Run(fmt.Sprint(kind, ": ", beginning, " ", ending), func(t *testing.T) {
					inBubble(t, 1, func(h *harness) {
						h.scriptAcquires(beginning+" "+ending, "")
						granted := acquire(h.Context(), h.client)
						if granted != (ending == "granted") {
							h.Errorf("granted: %v", granted)
						}
						h.checkReleased(map[uint64]bool{foundToken: mayWithdraw && unanswered && !granted})
					})
				})
			}
			for _, ending := range []string{"granted", "removed", "dropped", "redirected", "replaced", "unavailable"} {
				t.Run(fmt.Sprint(kind, ": ", beginning, " cancelled ", ending), func(t *testing.T) {
					inBubble(t, 1, func(h *harness) {
						end := h.scriptAcquires(beginning+" pending", "")
						ctx, cancel := context.WithCancel(h.Context())
						time.AfterFunc(800*time.Millisecond, cancel)
						time.AfterFunc(810*time.Millisecond, func() { end(ending) })
						acquire(ctx, h.client)
						decided := slices.Contains([]string{"granted", "removed"}, ending)
						h.checkReleased(map[uint64]bool{1: ending == "granted", foundToken: mayWithdraw && (unanswered || !decided)})
					})
				})
			}
		}
	}
}

func TestCancelledAcquireOutlivesItsLookup(t *testing.T) {
	for ending, want := range map[string]uint64{
		"granted": 1, "removed": 0, "forbidden": 0, "dropped": foundToken, "doubted": foundToken, "redirected": foundToken,
	} {
		for _, kind := range []string{"wait", "try", "batch"} {
			for delay, pending := range map[time.Duration]int{2 * time.Second: 1, 20 * time.Second: 0} {
				t.Run(fmt.Sprint(kind, ": ", ending, " after ", delay), func(t *testing.T) {
					inBubble(t, 1, func(h *harness) {
						end := h.scriptAcquires("pending", "taken")
						ctx, cancel := context.WithTimeout(h.Context(), 100*time.Millisecond)
						defer cancel()
						acquireKinds[kind](ctx, h.client)
						time.Sleep(delay)
						h.checkCleanups(pending, 0)
						end(ending)
						h.checkReleased(map[uint64]bool{want: want != 0})
					})
				})
			}
		}
	}
}

func TestUndecidedLookupIsRepeated(t *testing.T) {
	for _, ending := range []string{"dropped", "doubted", "redirected", "replaced", "unavailable", "pending"} {
		t.Run(ending, func(t *testing.T) {
			inBubble(t, 1, func(h *harness) {
				h.scriptAcquires("dropped taken", ending)
				acquireKinds["try"](h.Context(), h.client)
				h.checkReleased(map[uint64]bool{foundToken: true})
			})
		})
	}
}
