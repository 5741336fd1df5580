package ui

import (
	"fmt"
	"slices"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
	"holdfast/internal/node/history"
)

const (
	maxTimelineClaims = 8   // current holders drawn, and likewise waiters
	minBarPercent     = 0.5 // keeps the shortest hold visible
)

// timeline is a chart of one key's waits and holds, with a lane for each owner.
type timeline struct {
	Lanes []timelineLane

	from, to time.Time
}

type timelineLane struct {
	Owner string
	Bars  []timelineBar
}

type timelineBar struct {
	Kind     string // wait, failed, hold or lost
	X, Width string // percentages of the timeline's width
	Title    string
}

// currentRecords describes a key's first holders and waiters as records without an outcome.
func currentRecords(v *locks.KeyView, now locks.Time, wall time.Time, historyTime func(locks.Time) locks.Time) (records []history.Record) {
	between := func(from, to locks.Time) time.Duration { return historyTime(to).Sub(historyTime(from)) }
	for _, h := range v.Holders[:min(len(v.Holders), maxTimelineClaims)] {
		records = append(records, history.Record{Owner: h.Origin.Owner, Token: h.Token, Ended: wall, Waited: between(h.Since.Add(-h.Waited), h.Since), Held: between(h.Since, now)})
	}
	for _, w := range v.Waiters[:min(len(v.Waiters), maxTimelineClaims)] {
		records = append(records, history.Record{Owner: w.Origin.Owner, Ended: wall, Waited: between(w.Since, now)})
	}
	return records
}

func newTimeline(records []history.Record) (t timeline) {
	if len(records) == 0 {
		return t
	}
	records = slices.SortedStableFunc(slices.Values(records), func(a, b history.Record) int { return a.Requested().Compare(b.Requested()) })
	t.from = records[0].Requested()
	t.to = slices.MaxFunc(records, func(a, b history.Record) int { return a.Ended.Compare(b.Ended) }).Ended
	for _, r := range records {
		i := slices.IndexFunc(t.Lanes, func(l timelineLane) bool { return l.Owner == r.Owner })
		if i < 0 {
			i, t.Lanes = len(t.Lanes), append(t.Lanes, timelineLane{Owner: r.Owner})
		}
		t.Lanes[i].Bars = append(t.Lanes[i].Bars, t.barsFor(&r)...)
	}
	return t
}

func (t *timeline) barsFor(r *history.Record) []timelineBar {
	bars := []timelineBar{t.newBar("wait", "waited", r.Requested(), r.Waited)}
	abnormal := "failed"
	if r.Token != 0 {
		bars, abnormal = append(bars, t.newBar("hold", "held", r.Granted(), r.Held)), "lost"
		if r.Waited == 0 {
			bars = bars[1:]
		}
	}
	if last := &bars[len(bars)-1]; r.Outcome != 0 && r.Outcome != locks.ByRelease {
		last.Kind, last.Title = abnormal, last.Title+": "+r.Outcome.String()
	}
	return bars
}

func (t *timeline) newBar(kind, verb string, start time.Time, length time.Duration) timelineBar {
	percent := func(d time.Duration) float64 { return 100 * float64(d) / float64(max(t.to.Sub(t.from), 1)) }
	width := max(percent(length), minBarPercent)
	return timelineBar{
		Kind: kind, X: fmt.Sprintf("%.2f%%", min(percent(start.Sub(t.from)), 100-width)), Width: fmt.Sprintf("%.2f%%", width),
		Title: verb + " " + explain.RoughDuration(length) + " from " + newDisplayTime(start).Full,
	}
}
