package client

import (
	"testing"
	"time"
	"unsafe"
)

// beforeSleep returns t as if the machine had slept since: its date is earlier, but not its monotonic
// reading. Package time cannot separate the two, and keeps the date in the first word.
func beforeSleep(t time.Time, sleep time.Duration) time.Time {
	earlier := t.Add(-sleep)
	*(*uint64)(unsafe.Pointer(&t)) = *(*uint64)(unsafe.Pointer(&earlier))
	return t
}

// A program may store the date of Until, or compare it with the system clock to notice a suspend.
func TestSleepDoesNotPostponeTheDateOfALease(t *testing.T) {
	k := newClock()
	until := k.now().add(time.Hour)
	k.base = beforeSleep(k.base, 2*time.Hour)
	got := k.toTime(until)
	if left := time.Until(got); left <= 0 {
		t.Fatalf("the sleep has moved the monotonic clock: %v is left", left)
	}
	if left := time.Until(got.Round(0)); left > 0 {
		t.Errorf("a lease that expired during the sleep is dated %v from now", left)
	}
}
