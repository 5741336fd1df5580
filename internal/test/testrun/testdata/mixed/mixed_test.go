package mixed

import (
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

func TestPasses(t *testing.T) { t.Log("output of a passing test") }
func TestSkips(t *testing.T)  { harness.Need(t, "a-program-that-nobody-has") }
func TestTimed(t *testing.T)  { harness.AtMost(t, "the step", 2*time.Second, time.Second) }

func TestOneSubtestFails(t *testing.T) {
	t.Run("good", func(*testing.T) {})
	t.Run("it's (bad)", func(t *testing.T) { t.Error("the cause") })
}

func TestManySubtestsFail(t *testing.T) {
	for range 500 {
		t.Run("", func(t *testing.T) { t.Error("one of many") })
	}
}

func TestOnlyInFullTier(t *testing.T) {
	harness.FullTier(t)
	t.Error("the full tier ran it")
}
