package ui

import (
	"holdfast/internal/locks"
	"holdfast/internal/web/order"
)

const foldersPerPage = 24

// folderList is the part of the keys page that browses by prefix.
type folderList struct {
	RootURL           string       // "" at the root
	Path              []folderLink // from the root to the current prefix
	Children          []folderLink
	FirstURL, NextURL string // other pages of Children; "" if there are none
}

type folderLink struct {
	Name, URL     string
	Keys, Waiters int
}

// newFolderList describes the folders that q has counted. Its links keep the other filters.
func newFolderList(q *keysQuery) (l folderList) {
	urlOf := func(prefix string) string {
		if q.Contains != "" {
			return q.urlWith("prefix", prefix)
		}
		return q.urlWith("prefix", prefix, "q", "")
	}
	if q.Prefix != "" {
		l.RootURL = urlOf("")
	}
	nameStart := 0
	for i, c := range []byte(q.Prefix[:min(len(q.Prefix), locks.MaxKeyLength)]) {
		if order.IsSeparator(c) {
			l.Path = append(l.Path, folderLink{Name: q.Prefix[nameStart : i+1], URL: urlOf(q.Prefix[:i+1])})
			nameStart = i + 1
		}
	}
	page := q.Folders.Page
	for _, f := range page {
		l.Children = append(l.Children, folderLink{f.Prefix[nameStart:], urlOf(f.Prefix), f.Keys, f.Waiters})
	}
	if q.Folders.After != "" {
		l.FirstURL = q.urlWith()
	}
	if q.Folders.More {
		l.NextURL = q.urlWith("folders_after", page[len(page)-1].Prefix)
	}
	return l
}
