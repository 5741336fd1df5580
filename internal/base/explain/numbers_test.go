package explain

import (
	"testing"
	"time"
)

func TestDurations(t *testing.T) {
	for exact, rough := range map[string]string{
		"-1s": "0s", "0s": "0s", "1.5µs": "1µs", "250.9ms": "250ms", "1s": "1s", "1.59s": "1.5s", "10.9s": "10s",
		"10m": "10m", "3m5.5s": "3m5s", "1h": "1h", "1h0m5s": "1h", "10h10m": "10h10m", "47h59m59s": "47h59m",
		"48h30m": "2d", "51h": "2d3h",
	} {
		d, _ := time.ParseDuration(exact)
		if ShortDuration(d) != exact || RoughDuration(d) != rough {
			t.Errorf("got %s and %s, want %s and %s", ShortDuration(d), RoughDuration(d), exact, rough)
		}
	}
}

func TestPluralize(t *testing.T) {
	for n, want := range map[int]string{0: "0 keys", 1: "1 key", 999: "999 keys", 1234567: "1,234,567 keys", -123456: "-123,456 keys"} {
		if got := Pluralize(n, "key"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
