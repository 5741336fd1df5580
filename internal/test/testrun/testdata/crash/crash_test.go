package crash

import "testing"

func TestWaits(t *testing.T) { t.Parallel() }

func TestCrashes(*testing.T) {
	go panic("in another goroutine")
	select {}
}
