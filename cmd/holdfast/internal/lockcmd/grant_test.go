package lockcmd

import (
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/client"
	"holdfast/client/holdfasttest"
)

// A second match could be among the holders that the node does not list.
func TestFindOwnHoldNeedsTheWholeList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := holdfasttest.New(t).Client()
		share := func(owner string) *client.Lock {
			lock, err := c.Acquire(t.Context(), "k", client.Shared(), client.WithLockOwner(owner))
			if err != nil {
				t.Fatal(err)
			}
			return lock
		}
		first := share("twin")
		for range maxListedHolders - 1 {
			share("other")
		}
		last := share("twin")
		if _, err := findOwnHold(t.Context(), c, "k", "twin"); err == nil || !strings.Contains(err.Error(), "1001 holders") {
			t.Fatalf("%v; want a refusal", err)
		}
		first.Release(t.Context())
		if token, err := findOwnHold(t.Context(), c, "k", "twin"); err != nil || token != last.Token() {
			t.Errorf("token %d, %v; want %d", token, err, last.Token())
		}
	})
}
