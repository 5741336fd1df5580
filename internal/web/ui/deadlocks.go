package ui

import (
	"net/http"
	"slices"

	"holdfast/internal/base/explain"
	"holdfast/internal/node/waitgraph"
)

const (
	maxDeadlockCards = 20
	maxCycleSteps    = 20 // also limits the list of other owners
)

// deadlocksPage is the view model of the list of suspected deadlocks.
type deadlocksPage struct {
	layout
	Total int
	Cards []deadlockCard
}

type deadlockCard struct {
	ID          string
	Title       string
	Steps       []waitgraph.Step
	Omitted     int      // number of steps not shown
	OtherOwners []string // owners that are not in Steps
}

// deadlocks returns the suspected deadlocks whose keys the viewer may all read.
func (vw viewer) deadlocks() []waitgraph.Deadlock {
	all := vw.ui.cfg.Node.Deadlocks()
	if !vw.caller.Limited() {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(d waitgraph.Deadlock) bool {
		return slices.ContainsFunc(d.Keys, func(key string) bool { return !vw.caller.CanRead(key) })
	})
}

func (u *UI) serveDeadlocks(w http.ResponseWriter, r *http.Request) {
	found := u.cfg.Node.FindDeadlocks(u.cfg.Caller(r))
	p := deadlocksPage{layout: u.newLayout(r, "deadlocks", "Deadlocks"), Total: len(found)}
	p.Deadlocks = 0 // hide the banner, which links to this page
	for _, d := range found[:min(len(found), maxDeadlockCards)] {
		steps := d.Cycle[:min(len(d.Cycle), maxCycleSteps)]
		title := explain.Pluralize(len(d.Owners), "owner") + " and " + explain.Pluralize(len(d.Keys), "key") + ", unchanged for " + formatWholeSeconds(u.cfg.Node.Now().Sub(d.Since))
		others := slices.DeleteFunc(d.Owners, func(owner string) bool {
			return slices.ContainsFunc(steps, func(s waitgraph.Step) bool { return s.Owner == owner })
		})
		p.Cards = append(p.Cards, deadlockCard{ownerURL(steps[0].Owner), title, steps, len(d.Cycle) - len(steps), others})
	}
	writePage(w, r, http.StatusOK, deadlocksView(p))
}
