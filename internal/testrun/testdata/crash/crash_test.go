package crash

import "testing"

func TestCrashes(*testing.T) {
	go panic("in another goroutine")
	select {}
}
