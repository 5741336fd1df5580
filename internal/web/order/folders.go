package order

import (
	"slices"
	"sort"

	"holdfast/internal/locks"
)

// Folder has the totals of the keys with one prefix.
type Folder struct {
	Prefix        string // ends with a separator
	Keys, Waiters int
}

// IsSeparator reports whether c ends a folder's name. Keys that come from Redis libraries use colons.
func IsSeparator(c byte) bool { return c == '/' || c == ':' }

// Folders collects one page of the folders directly below a query's prefix. It needs memory only for
// that page. The counts are exact, because a folder that has been displaced can never return.
type Folders struct {
	After string // the page starts after this prefix
	Size  int    // at least 1

	Page []Folder // sorted by prefix
	More bool     // folders follow the page
}

func (f *Folders) add(summary *locks.KeySummary, parentLength int) {
	end := slices.IndexFunc(summary.Key[parentLength:], IsSeparator)
	prefix := summary.Key[:parentLength+end+1]
	if end < 0 || string(prefix) <= f.After {
		return
	}
	if len(f.Page) == f.Size && string(prefix) > f.Page[f.Size-1].Prefix {
		f.More = true
		return
	}
	i := sort.Search(len(f.Page), func(i int) bool { return f.Page[i].Prefix >= string(prefix) })
	if i == len(f.Page) || f.Page[i].Prefix != string(prefix) {
		if len(f.Page) == f.Size {
			f.Page, f.More = f.Page[:f.Size-1], true
		}
		f.Page = slices.Insert(f.Page, i, Folder{Prefix: string(prefix)})
	}
	f.Page[i].Keys++
	f.Page[i].Waiters += int(summary.Waiters)
}
