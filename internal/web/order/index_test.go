package order

import (
	"slices"
	"testing"

	"holdfast/internal/locks"
)

// A pass meets a key twice if the key is released and acquired again meanwhile.
func TestKeyThatAPassMeetsTwiceIsListedOnce(t *testing.T) {
	var rows []locks.Row
	for _, key := range []string{"a", "b", "c", "d", "e", "f", "a", "d"} {
		rows = append(rows, locks.Row{Key: key})
	}
	find := func(key []byte, visit func(*locks.KeySummary)) { visit((&locks.Row{Key: string(key)}).Summary()) }
	want := []string{"a", "b", "c", "d", "e", "f"}
	for _, indexed := range []bool{false, true} {
		for size := 1; size <= len(rows); size++ {
			q := Query{Column: &Columns[0], Size: size}
			page := q.Run(walkRows(rows))
			index := q.NewIndex(walkRows(rows), &page, 1<<20)
			got := keysOf(page)
			for page.HasMore() && len(got) <= len(want) {
				q.From = &Position{Key: got[len(got)-1]}
				if indexed {
					page, _ = index.Page(&q, find)
				} else {
					page = q.Run(walkRows(rows))
				}
				got = append(got, keysOf(page)...)
			}
			if !slices.Equal(got, want) {
				t.Errorf("indexed %t, pages of %d: %v", indexed, size, got)
			}
		}
	}
}

func keysOf(page Page) (keys []string) {
	for _, row := range page.Rows {
		keys = append(keys, row.Key)
	}
	return keys
}
