package journal

import (
	"testing"
	"testing/synctest"
	"time"
)

// A slow fsync is reported while it lasts, and once more after it has ended.
func TestSlowestCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTranscript(t, 0)
		defer s.finish()
		s.startQuietly()
		s.block("sync", 3*time.Second)
		s.append(10)
		for i, want := range []time.Duration{2 * time.Second, 3 * time.Second, 0} {
			s.wait(2 * time.Second)
			if got := s.log.SlowestCall(); got != want {
				t.Errorf("sample %d: got %v, want %v", i, got, want)
			}
		}
	})
}
