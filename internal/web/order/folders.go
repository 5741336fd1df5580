package order

import (
	"container/heap"
	"slices"
	"strings"

	"holdfast/internal/locks"
)

// Folder has the totals of the keys with one prefix.
type Folder struct {
	Prefix        string // the longest that its keys share and that ends with a separator, or ""
	Keys, Waiters int
}

// IsSeparator reports whether c ends a folder's name. Keys that come from Redis libraries use colons.
func IsSeparator(c byte) bool { return c == '/' || c == ':' }

// add counts a key, and shortens the prefix until it fits that key too.
func (f *Folder) add(summary *locks.KeySummary) {
	key := summary.Key
	if f.Keys == 0 {
		f.Prefix = cutAfterLastSeparator(string(key))
	}
	for len(key) < len(f.Prefix) || string(key[:len(f.Prefix)]) != f.Prefix {
		f.Prefix = cutAfterLastSeparator(f.Prefix[:len(f.Prefix)-1])
	}
	f.Keys++
	f.Waiters += int(summary.Waiters)
}

func cutAfterLastSeparator(text string) string {
	end := len(text)
	for end > 0 && !IsSeparator(text[end-1]) {
		end--
	}
	return text[:end]
}

// Folders collects one page of the folders in which a query's keys first differ. It leaves out those
// with a single key, so each folder has fewer keys than its parent, and more than one.
//
// It needs memory only for Window folders. The counts are exact, because a folder that has been
// displaced from the window can never return.
type Folders struct {
	After  string // the page starts after this prefix
	Size   int    // maximum folders on the page; at least 1
	Window int    // maximum folders examined, including those with a single key; at least 1

	Parent Folder // of all keys

	byName    map[string]*Folder // a name is a prefix up to the first separator after Parent's
	names     nameHeap
	truncated bool // folders follow the window
}

func (f *Folders) add(summary *locks.KeySummary) {
	earlier := f.Parent
	f.Parent.add(summary)
	if earlier.Keys == 0 || len(f.Parent.Prefix) < len(earlier.Prefix) {
		f.restartWith(earlier)
	}
	if child := f.childFor(summary.Key); child != nil {
		child.add(summary)
	}
}

// restartWith replaces all children with one, because they now share a folder below the parent.
func (f *Folders) restartWith(only Folder) {
	f.byName, f.names = map[string]*Folder{}, nil
	f.truncated = false
	if only.Keys == 0 {
		return
	}
	if child := f.childFor([]byte(only.Prefix)); child != nil {
		*child = only
	}
}

// childFor finds or creates key's folder. It returns nil if that is the parent, or outside the window.
func (f *Folders) childFor(key []byte) *Folder {
	end := slices.IndexFunc(key[len(f.Parent.Prefix):], IsSeparator)
	name := key[:len(f.Parent.Prefix)+end+1]
	if end < 0 || string(name) <= f.After {
		return nil
	}
	full := len(f.names) == f.Window
	if full && string(name) > f.names[0] {
		f.truncated = true
		return nil
	}
	if child := f.byName[string(name)]; child != nil {
		return child
	}
	if full {
		last := heap.Pop(&f.names).(string)
		delete(f.byName, last)
		f.truncated = true
	}
	child, kept := new(Folder), string(name)
	f.byName[kept] = child
	heap.Push(&f.names, kept)
	return child
}

// Page returns the folders, sorted by prefix, and the After of the next page, or "" if there is none.
func (f *Folders) Page() (page []Folder, next string) {
	for _, child := range f.byName {
		if child.Keys > 1 {
			page = append(page, *child)
		}
	}
	slices.SortFunc(page, func(a, b Folder) int { return strings.Compare(a.Prefix, b.Prefix) })
	switch {
	case len(page) > f.Size:
		return page[:f.Size], page[f.Size-1].Prefix
	case f.truncated:
		return page, f.names[0]
	}
	return page, ""
}

// nameHeap is a heap.Interface with the last name in sort order on top.
type nameHeap []string

func (h nameHeap) Len() int           { return len(h) }
func (h nameHeap) Less(i, j int) bool { return h[i] > h[j] }
func (h nameHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *nameHeap) Push(name any)     { *h = append(*h, name.(string)) }

func (h *nameHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
