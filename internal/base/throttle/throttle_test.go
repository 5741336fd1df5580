package throttle

import (
	"strconv"
	"testing"
	"time"
)

func TestAllow(t *testing.T) {
	l, start := Limiter{Limit: 2, Window: time.Second}, time.Now()
	for i, c := range []struct {
		key     string
		at      time.Duration
		skipped int
		ok      bool
	}{
		{"a", 0, 0, true}, {"a", 0, 0, true}, {"a", 0, 0, false}, {"b", 0, 0, true},
		{"a", time.Second - 1, 0, false}, {"a", time.Second, 2, true}, {"a", time.Second, 0, true},
	} {
		if skipped, ok := l.Allow(c.key, start.Add(c.at)); skipped != c.skipped || ok != c.ok {
			t.Errorf("line %d: got %d, %v", i, skipped, ok)
		}
	}
}

func TestKeysAreBounded(t *testing.T) {
	l := Limiter{Limit: 1, Window: time.Hour}
	for i := range 3 * maxKeys {
		l.Allow(strconv.Itoa(i), time.Now())
	}
	if len(l.windows) > maxKeys {
		t.Errorf("%d keys are kept", len(l.windows))
	}
}
