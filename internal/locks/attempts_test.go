package locks

import "testing"

func TestAttemptLogKeepsTheLatestTickets(t *testing.T) {
	var l attemptLog
	for hash := range uint64(3 * maxAttempts) {
		l.set(hash, 2)
		if hash >= maxAttempts && l.highest(hash-maxAttempts) != 2 {
			t.Fatalf("ticket %d is forgotten after ticket %d", hash-maxAttempts, hash)
		}
		if n := len(l.newer) + len(l.older); n > 2*maxAttempts {
			t.Fatalf("the log has %d tickets", n)
		}
	}
}
