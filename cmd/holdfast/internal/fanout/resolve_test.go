package fanout

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyASlowAnswerIsUsedAgain(t *testing.T) {
	before := lookupIP
	defer func() { lookupIP = before }()
	defer slowAnswers.Clear()
	synctest.Test(t, func(t *testing.T) {
		for i, step := range []struct {
			pause, takes time.Duration
			looksUp      bool
		}{{0, time.Millisecond, true}, {0, 5 * time.Second, true}, {4 * time.Second, 0, false}, {time.Second, 0, true}} {
			lookedUp := false
			lookupIP = func(context.Context, string, string) ([]netip.Addr, error) {
				lookedUp = true
				time.Sleep(step.takes)
				return []netip.Addr{netip.IPv6Loopback()}, nil
			}
			time.Sleep(step.pause)
			if ips, err := resolve(t.Context(), "n1"); len(ips) != 1 || err != nil || lookedUp != step.looksUp {
				t.Errorf("step %d: %v, %v; looked up: %t", i, ips, err, lookedUp)
			}
		}
	})
}
