package ui

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"holdfast/internal/base/explain"
)

// eventsPage is the view model of the list of recent events.
type eventsPage struct {
	layout
	Kinds     []navLink
	Kind      string
	Prefix    string
	Events    []eventRow
	EmptyText string
}

type eventRow struct {
	ID       string
	At       displayTime
	Ago      string
	Kind     string
	Severity string // CSS class: news, warning or alarm
	Key      []textSegment
	URL      string
	Owner    string
	Token    string
	Text     []textSegment
	Identity []textSegment // the operator, for operator actions
	Remote   string
	Reason   []textSegment
	Result   string
	Gap      string // number of events lost before this one; "" if none
}

const maxEventRows = 200

func (u *UI) serveEvents(w http.ResponseWriter, r *http.Request) {
	v := r.URL.Query()
	p := eventsPage{Kind: categoryByName(v.Get("kind")).name, Prefix: v.Get("prefix"), EmptyText: "No events yet."}
	for _, k := range eventCategories {
		p.Kinds = append(p.Kinds, navLink{k.title, eventsURL(k.name, p.Prefix), k.name == p.Kind})
	}
	p.layout = u.newLayout(r, "events", "Events")
	switch {
	case p.Kind == "grant" && p.Prefix == "":
		p.EmptyText = "Enter a key prefix to see grants and releases."
	case p.Kind == "grant":
		p.WatchPrefix, p.EmptyText = p.Prefix, "Nothing yet. Grants and releases are recorded only while they are watched, which this page does if JavaScript is enabled."
		fallthrough
	default:
		p.Events = eventRows(u.newViewer(r).recentEvents(EventFilter{Kind: p.Kind, Prefix: p.Prefix}, maxEventRows), p.now)
	}
	if p.Kind != "grant" && p.Kind+p.Prefix != "" {
		p.EmptyText = p.noneKnown("No recent events match the filter.")
	}
	writePage(w, r, http.StatusOK, eventsView(p))
}

func eventsURL(kind, prefix string) string {
	v := url.Values{}
	if kind != "" {
		v.Set("kind", kind)
	}
	if prefix != "" {
		v.Set("prefix", prefix)
	}
	if len(v) == 0 {
		return "/ui/events"
	}
	return "/ui/events?" + v.Encode()
}

func eventRows(events []Event, now time.Time) []eventRow {
	var all []eventRow
	for i := range events {
		all = append(all, newEventRow(&events[i], now))
	}
	return all
}

// rowID includes the time, because Seq starts again when the node restarts.
func (e *Event) rowID() string { return fmt.Sprintf("%d-%d", e.At.Unix(), e.Seq) }

func newEventRow(e *Event, now time.Time) eventRow {
	row := eventRow{
		ID: e.rowID(), At: newDisplayTime(e.At), Ago: explain.RoughDuration(now.Sub(e.At)), Kind: e.Kind, Severity: [...]string{"news", "warning", "alarm"}[e.Severity],
		Owner: e.Owner, Text: splitInvisible(e.Text), Identity: splitInvisible(e.Identity), Remote: e.Remote, Result: e.Result,
	}
	if e.Reason != "" {
		row.Reason = splitInvisible("“" + e.Reason + "”")
	}
	if e.Key != "" {
		row.Key, row.URL = splitInvisible(e.Key), keyURL(e.Key)
	}
	if e.Token != 0 {
		row.Token = formatToken(e.Token)
	}
	if e.Gap > 0 {
		row.Gap = explain.GroupDigits(e.Gap)
	}
	return row
}
