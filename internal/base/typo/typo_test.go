package typo

import "testing"

func TestCount(t *testing.T) {
	for other, want := range map[string]int{
		"lease": 0, "leases": 1, "lase": 1, "leese": 1, "laese": 1, "léase": 1,
		"elaes": 2, "lea": 2, "le": 3, "": 3, "token": 3,
	} {
		if got, back := Count("lease", other, 2), Count(other, "lease", 2); got != want || back != want {
			t.Errorf("%q: got %d and %d, want %d", other, got, back, want)
		}
	}
}
