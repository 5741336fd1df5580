package backfill

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/memnet"
)

// pausingWriter pauses before each 16 KiB.
type pausingWriter struct {
	ctx   context.Context
	dst   io.Writer
	pause time.Duration
}

func (w pausingWriter) Write(p []byte) (int, error) {
	for part := range slices.Chunk(p, 16<<10) {
		select {
		case <-time.After(w.pause):
		case <-w.ctx.Done():
			return 0, w.ctx.Err()
		}
		if _, err := w.dst.Write(part); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// A throttled copy may take minutes, as long as it makes progress.
func TestOnlyAStalledCopyTimesOut(t *testing.T) {
	for pause, succeeds := range map[time.Duration]bool{stallTimeout / 3: true, stallTimeout + time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))) // fencing tokens are derived from the clock
			peer, s := newTestService(t, 2000, "secret"), newTestService(t, 0, "secret")
			peer.Throttle = func(ctx context.Context, _ netip.Addr, w io.Writer) io.Writer { return pausingWriter{ctx, w, pause} }
			ln, server := memnet.NewListener(), &http.Server{Handler: peer}
			go server.Serve(ln)
			defer server.Close()
			s.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) { return ln.Dial(ctx) }
			if err := s.fetchFromPeer(t.Context(), "http://peer"); (err == nil) != succeeds {
				t.Errorf("with pauses of %v: %v", pause, err)
			}
		})
	}
}
