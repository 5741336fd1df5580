package lookup

import (
	"context"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"
)

// lookUp reports a lookup to ctx as package net does.
func lookUp(ctx context.Context, after, takes time.Duration) {
	trace := httptrace.ContextClientTrace(ctx)
	time.Sleep(after)
	trace.DNSStart(httptrace.DNSStartInfo{})
	time.Sleep(takes)
	trace.DNSDone(httptrace.DNSDoneInfo{})
}

func TestLookupsDoNotCount(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		lookups [][2]time.Duration // start and length
		want    time.Duration
	}{
		"none":        {nil, 5 * s},
		"one":         {[][2]time.Duration{{2 * s, 8 * s}}, 13 * s},
		"in turn":     {[][2]time.Duration{{1 * s, 5 * s}, {7 * s, 5 * s}}, 15 * s},
		"overlapping": {[][2]time.Duration{{1 * s, 2 * s}, {2 * s, 9 * s}}, 15 * s},
		"endless":     {[][2]time.Duration{{1 * s, time.Hour}}, s + Timeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				outer, cancelOuter := WithTimeout(t.Context(), 5*s)
				defer cancelOuter()
				inner, cancelInner := WithTimeout(outer, time.Minute)
				defer cancelInner()
				for _, l := range c.lookups {
					go lookUp(inner, l[0], l[1])
				}
				<-inner.Done()
				if took := time.Since(began); took != c.want || context.Cause(inner) != context.DeadlineExceeded {
					t.Errorf("%v after %v, want %v", context.Cause(inner), took, c.want)
				}
				time.Sleep(2 * time.Hour)
			})
		})
	}
}

func TestCallersDeadlineEndsALookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		caller, cancelCaller := context.WithTimeout(t.Context(), time.Second)
		defer cancelCaller()
		ctx, cancel := WithTimeout(caller, 5*time.Second)
		defer cancel()
		httptrace.ContextClientTrace(ctx).DNSStart(httptrace.DNSStartInfo{})
		<-ctx.Done()
		late, cancelLate := WithTimeout(caller, time.Second)
		defer cancelLate()
		if time.Since(began) != time.Second || ctx.Err() != context.DeadlineExceeded || late.Err() != context.DeadlineExceeded {
			t.Errorf("%v and %v after %v", ctx.Err(), late.Err(), time.Since(began))
		}
	})
}
