package ui

import (
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"holdfast/internal/history"
	"holdfast/internal/locks"
	"holdfast/internal/parse"
)

const (
	recentRecords = 20 // on the page of a key or an owner
	pageRecords   = 100
)

// historyPage answers "who held this key?".
type historyPage struct {
	frame
	Filter   url.Values
	Problem  string
	Timeline timeline // only for a single key
	List     historyList
}

// historyList is a page of records.
type historyList struct {
	Rows               []recordRow
	WithKey, WithOwner bool
	Older              string // the next page; "" = none
	Off                bool
	Complete           moment // nothing since then has been evicted
	Classes            []fact // those that reach further back

	records []history.Record
}

type recordRow struct {
	Key, Owner, Remote string
	Ended              moment
	Granted, Token     string
	Waited, HeldFor    string
	Outcome            string
	Abnormal           bool
}

var classTitles = [...]string{
	history.Long: "Locks of 10 s or more", history.Medium: "Locks of 100 ms to 10 s", history.Abnormal: "Locks not released",
	history.Ungranted: "Waits without a grant", history.Contended: "Short contended locks", history.Short: "Short uncontended locks",
}

func (u *UI) history(w http.ResponseWriter, r *http.Request) {
	v, status := r.URL.Query(), http.StatusOK
	if v.Get("key") != "" && !u.mayLook(w, r, v.Get("key")) {
		return
	}
	p := historyPage{frame: u.frame(r, "history", "History"), Filter: v}
	p.Live = false // rows would move while they are read
	q, problem := historyQuery(v, p.now)
	if p.Problem = problem; problem != "" {
		status = http.StatusBadRequest
	} else if p.List = u.sight(r).history(q, v); q.Key != "" {
		p.Timeline = timelineOf(p.List.records)
	}
	write(w, r, status, historyView(p))
}

func historyQuery(v url.Values, now time.Time) (q history.Query, problem string) {
	instant := func(name string) time.Time {
		t, err := parse.Instant(v.Get(name), now.UTC())
		if err != nil && v.Get(name) != "" {
			problem = "The value of “" + name + "” " + err.Error() + "."
		}
		return t
	}
	q = history.Query{
		Key: v.Get("key"), Prefix: v.Get("prefix"), Owner: v.Get("owner"), Outcome: v.Get("outcome"),
		Since: instant("since"), Until: instant("until"), Limit: pageRecords,
	}
	if nanos, err := strconv.ParseInt(v.Get("cursor"), 10, 64); err == nil {
		q.Before = time.Unix(0, nanos)
	}
	return q, problem
}

// history lists the records that the viewer may see. filter is q as parameters of the History page.
func (s sight) history(q history.Query, filter url.Values) historyList {
	store := s.u.cfg.Node.History()
	q.Visible = s.sees
	records, more := store.Find(q)
	kept := store.Retention()
	list := historyList{WithKey: q.Key == "", WithOwner: q.Owner == "", Off: !store.Enabled(), Complete: momentOf(kept.Complete()), records: records}
	for class, since := range kept {
		if kept.Complete().Sub(since) > time.Second {
			list.Classes = append(list.Classes, fact{classTitles[class], momentOf(since).Full})
		}
	}
	for i := range records {
		list.Rows = append(list.Rows, recordRowOf(&records[i], s.operate))
	}
	if more {
		next := maps.Clone(filter)
		next.Set("cursor", strconv.FormatInt(records[len(records)-1].Ended.UnixNano(), 10))
		list.Older = "/ui/history?" + next.Encode()
	}
	return list
}

func recordRowOf(r *history.Record, operate bool) recordRow {
	row := recordRow{
		Key: r.Key, Owner: r.Owner, Remote: r.Remote, Ended: momentOf(r.Ended), Granted: "–", Token: "–",
		Waited: span(r.Waited), HeldFor: "–", Outcome: r.Outcome.String(), Abnormal: r.Outcome != locks.ByRelease,
	}
	if r.Token != 0 {
		row.Granted, row.HeldFor, row.Token = r.Granted().UTC().Format(time.DateTime), span(r.Held), "hidden"
		if operate {
			row.Token = tokenText(r.Token)
		}
	}
	return row
}
