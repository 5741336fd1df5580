package ui

import (
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/base/parse"
	"holdfast/internal/locks"
	"holdfast/internal/node/history"
)

const (
	maxRecentRecords = 20 // records on a key or owner page
	historyPageSize  = 100
)

// historyPage is the view model of the searchable list of past holds and waits.
type historyPage struct {
	layout
	Filter   url.Values
	Problem  string
	Timeline timeline // only if the filter selects one key
	List     historyList

	UnknownOwner *unknownOwner
	WiderSearch  *widerSearch
}

// historyList is one page of history records.
type historyList struct {
	Rows               []historyRow
	WithKey, WithOwner bool
	OlderURL           string // next page; "" if there is none
	Disabled           bool
	CompleteSince      displayTime    // no record newer than this has been evicted
	Classes            []labeledValue // record classes that are retained for longer, and since when

	records []history.Record
}

type historyRow struct {
	ID                 string
	Key, Owner, Remote string
	Ended              displayTime
	Granted, Token     string
	Waited, HeldFor    string
	Outcome            string
	Abnormal           bool
	Weight             int
	Resource           string
	SlotNumbers        []int
}

var classTitles = [...]string{
	history.Long: "Locks of 10s or more", history.Medium: "Released locks of 100ms to 10s", history.Abnormal: "Locks not released",
	history.Ungranted: "Waits without a grant", history.Contended: "Short released locks, contended", history.Short: "Short released locks, uncontended",
}

func (u *UI) serveHistory(w http.ResponseWriter, r *http.Request) {
	v, status := r.URL.Query(), http.StatusOK
	if v.Get("key") != "" && !u.authorizeKey(w, r, v.Get("key")) {
		return
	}
	p := historyPage{layout: u.newLayout(r, "history", "History"), Filter: v}
	p.Live = false // a refresh would move rows while the user reads them
	q, problem := parseHistoryQuery(v, p.now)
	p.Problem = problem
	if problem != "" {
		status = http.StatusBadRequest
	} else {
		p.List = u.newViewer(r).findHistory(q, v)
		if q.Key != "" {
			p.Timeline = newTimeline(p.List.records)
		}
		if len(p.List.Rows) == 0 {
			p.UnknownOwner = u.newViewer(r).checkOwner(q.Owner)
			p.WiderSearch = newWiderSearch(orDefault(q.Key, q.Prefix))
		}
	}
	writePage(w, r, status, historyView(p))
}

func parseHistoryQuery(v url.Values, now time.Time) (q history.Query, problem string) {
	instant := func(name string) time.Time {
		t, err := parse.Instant(v.Get(name), now.UTC())
		if err != nil && v.Get(name) != "" {
			problem = "The value of “" + name + "” " + err.Error() + "."
		}
		return t
	}
	q = history.Query{
		Key: v.Get("key"), Prefix: v.Get("prefix"), Owner: v.Get("owner"), Outcome: v.Get("outcome"),
		Since: instant("since"), Until: instant("until"), Limit: historyPageSize,
	}
	if slot, err := strconv.ParseUint(v.Get("slot"), 10, 16); err == nil {
		q.Slot = new(uint16(slot))
	} else if v.Get("slot") != "" {
		problem = "The value of “slot” must be a slot number, such as 3."
	}
	if nanos, err := strconv.ParseInt(v.Get("cursor"), 10, 64); err == nil {
		q.Before = time.Unix(0, nanos)
	}
	return q, problem
}

// findHistory returns the records that match q and that the viewer may read. filter is q as URL
// parameters, for the link to the next page.
func (vw viewer) findHistory(q history.Query, filter url.Values) historyList {
	store := vw.ui.cfg.Node.History()
	q.Visible = vw.canRead
	records, more := store.Find(q)
	kept := store.Retention()
	list := historyList{WithKey: q.Key == "", WithOwner: q.Owner == "", Disabled: !store.Enabled(), CompleteSince: newDisplayTime(kept.Complete()), records: records}
	for class, since := range kept {
		if kept.Complete().Sub(since) > time.Second {
			list.Classes = append(list.Classes, labeledValue{classTitles[class], newDisplayTime(since).Full})
		}
	}
	for i := range records {
		list.Rows = append(list.Rows, newHistoryRow(&records[i], vw.isOperator))
	}
	if more {
		next := maps.Clone(filter)
		next.Set("cursor", strconv.FormatInt(records[len(records)-1].Cursor.UnixNano(), 10))
		list.OlderURL = "/ui/history?" + next.Encode()
	}
	return list
}

func newHistoryRow(r *history.Record, isOperator bool) historyRow {
	row := historyRow{
		Key: r.Key, Owner: r.Owner, Remote: r.Remote, Ended: newDisplayTime(r.Ended), Granted: "–", Token: "–",
		Waited: explain.RoughDuration(r.Waited), HeldFor: "–", Outcome: r.Outcome.String(), Abnormal: r.Outcome != locks.ByRelease, Weight: r.Weight,
		SlotNumbers: r.SlotNumbers(), Resource: r.Resource, ID: rowID(isOperator, r.Key, r.Cursor.UnixNano()),
	}
	if r.Token != 0 {
		row.Granted = newDisplayTime(r.Granted()).Full
		row.HeldFor = explain.RoughDuration(r.Held)
		row.Token = "hidden"
		if isOperator {
			row.Token = formatToken(r.Token)
		}
	}
	return row
}
