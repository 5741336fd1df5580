package order

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/internal/locks"
)

func TestPagesOfFoldersHaveExactCounts(t *testing.T) {
	keys := []string{"app/", "app/plain"}
	var want []Folder
	for i := range 20 {
		prefix := fmt.Sprintf("app/%02d%c", i, "/:"[i%2])
		want = append(want, Folder{prefix, i + 1, 2 * (i + 1)})
		for j := range i + 1 {
			keys = append(keys, fmt.Sprint(prefix, j, "/deeper"))
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	for size := 1; size <= len(want)+1; size++ {
		var got []Folder
		for after, more := "", true; more; {
			f := Folders{After: after, Size: size}
			for _, i := range random.Perm(len(keys)) {
				f.add(&locks.KeySummary{Key: []byte(keys[i]), Waiters: 2}, len("app/"))
			}
			if len(f.Page) == 0 || len(f.Page) > size {
				t.Fatalf("size %d: a page of %d", size, len(f.Page))
			}
			got = append(got, f.Page...)
			after, more = got[len(got)-1].Prefix, f.More
		}
		if !slices.Equal(got, want) {
			t.Errorf("size %d: %v", size, got)
		}
	}
}
