package ui

import (
	"fmt"
	"slices"
	"time"

	"holdfast/internal/history"
	"holdfast/internal/locks"
)

const (
	currentInTimeline = 8   // holders, and waiters
	minBarPercent     = 0.5 // keeps the shortest hold visible
)

// timeline draws the waits and holds of one key, with a lane for each owner.
type timeline struct {
	Lanes []lane

	from, to time.Time
}

type lane struct {
	Owner string
	Bars  []timelineBar
}

type timelineBar struct {
	Kind     string // wait, failed, hold or lost
	X, Width string // percentages
	Title    string
}

// currentRecords describes a key's first holders and waiters as records without an outcome.
func currentRecords(v *locks.KeyView, now locks.Time, wall time.Time) (records []history.Record) {
	for _, h := range v.Holders[:min(len(v.Holders), currentInTimeline)] {
		records = append(records, history.Record{Owner: h.Origin.Owner, Token: h.Token, Ended: wall, Waited: h.Waited, Held: now.Sub(h.Since)})
	}
	for _, w := range v.Waiters[:min(len(v.Waiters), currentInTimeline)] {
		records = append(records, history.Record{Owner: w.Origin.Owner, Ended: wall, Waited: now.Sub(w.Since)})
	}
	return records
}

func timelineOf(records []history.Record) (t timeline) {
	if len(records) == 0 {
		return t
	}
	records = slices.SortedStableFunc(slices.Values(records), func(a, b history.Record) int { return a.Requested().Compare(b.Requested()) })
	t.from = records[0].Requested()
	t.to = slices.MaxFunc(records, func(a, b history.Record) int { return a.Ended.Compare(b.Ended) }).Ended
	for _, r := range records {
		i := slices.IndexFunc(t.Lanes, func(l lane) bool { return l.Owner == r.Owner })
		if i < 0 {
			i, t.Lanes = len(t.Lanes), append(t.Lanes, lane{Owner: r.Owner})
		}
		t.Lanes[i].Bars = append(t.Lanes[i].Bars, t.bars(&r)...)
	}
	return t
}

func (t *timeline) bars(r *history.Record) []timelineBar {
	bars := []timelineBar{t.bar("wait", "waited", r.Requested(), r.Waited)}
	abnormal := "failed"
	if r.Token != 0 {
		bars, abnormal = append(bars, t.bar("hold", "held", r.Granted(), r.Held)), "lost"
		if r.Waited == 0 {
			bars = bars[1:]
		}
	}
	if last := &bars[len(bars)-1]; r.Outcome != 0 && r.Outcome != locks.ByRelease {
		last.Kind, last.Title = abnormal, last.Title+": "+r.Outcome.String()
	}
	return bars
}

func (t *timeline) bar(kind, verb string, start time.Time, length time.Duration) timelineBar {
	percent := func(d time.Duration) float64 { return 100 * float64(d) / float64(max(t.to.Sub(t.from), 1)) }
	width := max(percent(length), minBarPercent)
	return timelineBar{
		Kind: kind, X: fmt.Sprintf("%.2f%%", min(percent(start.Sub(t.from)), 100-width)), Width: fmt.Sprintf("%.2f%%", width),
		Title: verb + " " + span(length) + " from " + momentOf(start).Full,
	}
}
