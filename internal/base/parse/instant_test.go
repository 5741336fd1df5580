package parse

import (
	"testing"
	"time"
)

func TestInstant(t *testing.T) {
	want := time.Date(2027, 1, 31, 0, 0, 0, 0, time.UTC)
	now := want.Add(12 * time.Hour)
	for _, text := range []string{
		"12h", "-12h", "43200", "1801353600", "2027-01-31", "2027-01-31 00:00", " 2027-01-31 00:00:00 UTC",
		"2027-01-31t00:00:00.000z", "2027-01-31T02:00:00+02:00", "2027-01-31T02:00:00 02:00",
	} {
		if got, err := Instant(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "yesterday", "2027-02-31", "1801353600000", "9999-12-31T23:59:59-05:00"} {
		if got, err := Instant(text, now); err == nil {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}
