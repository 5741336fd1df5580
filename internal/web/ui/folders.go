package ui

import (
	"holdfast/internal/locks"
	"holdfast/internal/web/order"
)

const (
	foldersPerPage  = 24
	foldersExamined = 10_000 // for one page; limits the memory of a request
)

// folderList is the part of the keys page that browses by prefix.
type folderList struct {
	RootURL           string       // "" at the root
	Path              []folderLink // from the root to the current prefix
	Shared            string       // what all keys have between Path and the names of Children
	Children          []folderLink
	FirstURL, NextURL string // other pages of Children; "" if there are none
}

type folderLink struct {
	Name, URL     string
	Keys, Waiters int
}

// newFolderList describes the folders that q has counted. Its links keep the other filters.
func newFolderList(q *keysQuery) (l folderList) {
	if q.Prefix != "" {
		l.RootURL = q.folderURL("")
	}
	prefix, nameStart := q.Prefix[:min(len(q.Prefix), locks.MaxKeyLength)], 0
	for end := 1; end <= len(prefix); end++ {
		if order.IsSeparator(prefix[end-1]) && (end == len(prefix) || !order.IsSeparator(prefix[end])) { // "https://" is one step
			l.Path = append(l.Path, folderLink{Name: prefix[nameStart:end], URL: q.folderURL(prefix[:end])})
			nameStart = end
		}
	}
	page, next := q.Folders.Page()
	parent := q.Folders.Parent.Prefix
	if len(page) > 0 {
		l.Shared = parent[nameStart:]
	}
	for _, f := range page {
		l.Children = append(l.Children, folderLink{f.Prefix[len(parent):], q.folderURL(f.Prefix), f.Keys, f.Waiters})
	}
	if q.Folders.After != "" {
		l.FirstURL = q.urlWith()
	}
	if next != "" {
		l.NextURL = q.urlWith("folders_after", next)
	}
	return l
}

// folderURL returns the URL of this list in another folder. Above the folder in which a pattern
// starts, only the rest of the pattern applies.
func (q *keysQuery) folderURL(prefix string) string {
	pattern := q.Pattern
	if head, rest := order.CutPattern(pattern); len(prefix) < len(head) {
		pattern = rest
	}
	return q.urlWith("prefix", prefix, "q", pattern)
}
