package web

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestForwardingWaitsLongerForADistantPeer(t *testing.T) {
	for roundTrip, want := range map[time.Duration]time.Duration{900 * time.Microsecond: 2 * time.Second, time.Second: 12 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			cfg := &Config{RoundTrip: func() time.Duration { return roundTrip }}
			cfg.DialPeer = func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			began := time.Now()
			if _, err := dialPeer(t.Context(), cfg, "n2:7621", true); err == nil || time.Since(began) != want {
				t.Errorf("with a round trip of %v: %v after %v, want a timeout after %v", roundTrip, err, time.Since(began), want)
			}
		})
	}
}
