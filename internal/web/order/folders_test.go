package order

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/internal/locks"
)

func TestPagesOfFoldersHaveExactCounts(t *testing.T) {
	keys := []string{"app/plain"}
	var want []Folder
	for i := range 20 {
		prefix := fmt.Sprintf("app/%02d%c", i, "/:"[i%2])
		want = append(want, Folder{prefix + "shared/", i + 2, 2 * (i + 2)})
		for j := range i + 2 {
			keys = append(keys, fmt.Sprint(prefix, "shared/", j/2, "/deeper", j))
		}
		keys = append(keys, fmt.Sprintf("app/%02dalone/key", i))
	}
	want[0].Prefix += "0/"
	random := rand.New(rand.NewPCG(1, 2))
	for size := 1; size <= len(want)+1; size++ {
		for _, window := range []int{1, 5, 100} {
			var got []Folder
			for after, more := "", true; more; more = after != "" {
				f := Folders{After: after, Size: size, Window: window}
				if size%2 == 0 { // in sorted order, the parent changes after folders have been counted
					slices.Sort(keys)
				} else {
					random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
				}
				for _, key := range append(keys, "app/") {
					f.add(&locks.KeySummary{Key: []byte(key), Waiters: 2})
				}
				page, next := f.Page()
				if len(page) > size || len(f.byName) > window || f.Parent != (Folder{"app/", len(keys) + 1, 2 * (len(keys) + 1)}) {
					t.Fatalf("size %d, window %d: a page of %d from %d folders in %v", size, window, len(page), len(f.byName), f.Parent)
				}
				got, after = append(got, page...), next
			}
			if !slices.Equal(got, want) {
				t.Errorf("size %d, window %d: %v", size, window, got)
			}
		}
	}
}

func TestNoNextPageAfterAFullWindowIsMerged(t *testing.T) {
	f := Folders{Size: 2, Window: 2}
	for _, key := range []string{"app/a/1", "app/b/1", "app/c/1", "other"} {
		f.add(&locks.KeySummary{Key: []byte(key)})
	}
	if page, next := f.Page(); !slices.Equal(page, []Folder{{"app/", 3, 0}}) || next != "" {
		t.Errorf("the page is %v, and the next starts after %q", page, next)
	}
}
