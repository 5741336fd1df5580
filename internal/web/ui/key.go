package ui

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/base/membership"
	"holdfast/internal/locks"
	"holdfast/internal/node/history"
)

// keyPage is the view model of one key's details.
type keyPage struct {
	layout
	Key         []textSegment
	RawKey      string // the key verbatim, unlike Key
	State       string // "held", "free" or "pool"
	Mode        string
	Activity    string        // whether the holders are still running; "" if unknown
	Suspect     bool          // a holder seems to have gone
	Slots       *slotMap      // nil if the key has no slot numbers
	Resources   []resourceRow // of a pool
	Holders     []holderRow
	HolderCount string
	Waiters     []waiterRow
	WaiterCount string
	Forecast    string // a sentence on what happens to the key next
	Events      []eventRow
	Timeline    timeline
	History     historyList
	WiderSearch *widerSearch // if the node knows nothing of this key
	CanAct      bool         // the viewer may force-release holders and remove waiters

	MoreHolders, MoreWaiters int // how many the tables omit
}

type holderRow struct {
	ID           string
	Owner        string
	Remote       string
	Transport    string
	Identity     string
	Token        string
	HeldFor      string
	Lease        string
	LeasePercent int
	LeaseLow     bool
	Shared       bool
	Value        string
	Resource     string
	SlotNumbers  []int
	OwnLimit     string // its slot limit, if that is not the key's
	Extended     string
	Connection   locks.Connection
	Finished     bool
	ClientLost   bool
	ForceURL     string // "" if the viewer may not force-release
}

type waiterRow struct {
	ID        string
	Position  string
	Owner     string
	Remote    string
	Waited    string
	TimeLeft  string
	Weight    int
	Pattern   string
	Shared    bool
	Connected bool
	RemoveURL string // "" if the viewer cannot remove this waiter
}

const (
	maxHoldersRead = 10_000 // for the headline and the slots; they are copied under the node's mutex
	maxHolderRows  = 100
	maxWaiterRows  = 200
	maxKeyEvents   = 20
)

func (u *UI) serveKey(w http.ResponseWriter, r *http.Request) {
	key := r.URL.Query().Get("key")
	if !u.authorizeKey(w, r, key) {
		return
	}
	now := u.cfg.Node.Now()
	v, _, _ := u.cfg.Node.View([]byte(key), maxHoldersRead, maxWaiterRows)
	viewer := u.newViewer(r)
	canAct := viewer.isOperator && u.canAct(r)
	p := newKeyPage(&v, now, viewer.isOperator, canAct)
	for i := range p.Holders {
		u.markMissedExtensions(&p.Holders[i], &v.Holders[i])
	}
	p.layout = u.newLayout(r, "locks", "Key")
	if p.Health.State == membership.NoService {
		p.Forecast = "Nothing is granted until the service is back."
	}
	p.Flash = viewer.confirmation(key, r.URL.Query())
	p.History = viewer.findHistory(history.Query{Key: key, Limit: maxRecentRecords}, url.Values{"key": {key}})
	if v.HoldersTotal+v.WaitersTotal+len(v.Resources)+len(p.History.Rows) == 0 {
		p.WiderSearch = newWiderSearch(key)
	}
	p.Timeline = newTimeline(append(currentRecords(&v, now, u.cfg.Node.WallTime(now), u.cfg.Node.HistoryTime), p.History.records...))
	p.Events = eventRows(viewer.recentEvents(EventFilter{Key: key}, maxKeyEvents), p.now)
	writePage(w, r, http.StatusOK, keyView(p))
}

func newKeyPage(v *locks.KeyView, now locks.Time, isOperator, canAct bool) keyPage {
	p := keyPage{
		Key: splitInvisible(v.Key), RawKey: v.Key, State: "held", Mode: formatMode(v.Mode, v.Slots),
		HolderCount: explain.GroupDigits(v.HoldersTotal), WaiterCount: explain.GroupDigits(v.WaitersTotal), Forecast: describeNextEvent(v), CanAct: canAct, Slots: newSlotMap(v, now),
		MoreHolders: v.HoldersTotal - min(len(v.Holders), maxHolderRows), MoreWaiters: v.WaitersTotal - len(v.Waiters),
	}
	if v.Mode == locks.ModeFree {
		p.State = "free"
	} else if v.Mode == locks.ModePool {
		p.State, p.Mode = "pool", describePool(v)
		p.Resources = newResourceRows(v, now, isOperator, canAct)
	} else if v.Mode == locks.ModeSemaphore {
		p.Mode = fmt.Sprintf("semaphore, %s of %s slots in use", explain.GroupDigits(v.Used), explain.GroupDigits(v.Slots))
	}
	var activities explain.Activities
	for i := range v.Holders {
		activity := activityOf(&v.Holders[i], now)
		activities[activity]++
		p.Suspect = p.Suspect || activity == explain.Gone || activity == explain.Overdue
	}
	p.Activity = activities.Headline(v.HoldersTotal)
	for i := range min(len(v.Holders), maxHolderRows) {
		row := newHolderRow(v.Key, &v.Holders[i], now, isOperator, canAct)
		if limit := v.Holders[i].Slots; limit > v.Slots {
			row.OwnLimit = explain.GroupDigits(limit)
		}
		p.Holders = append(p.Holders, row)
	}
	for i := range v.Waiters {
		p.Waiters = append(p.Waiters, newWaiterRow(v.Key, &v.Waiters[i], now, isOperator, canAct))
	}
	return p
}

func activityOf(h *locks.HolderView, now locks.Time) explain.Activity {
	signs := explain.Holder{Connected: h.Connection == locks.Connected, Disconnected: h.Connection == locks.Disconnected, Finished: h.Finished, LeaseLeft: h.Lease}
	if h.Extended != locks.Never {
		signs.Extended, signs.ExtendedAgo = true, now.Sub(h.Extended)
	}
	return signs.Activity()
}

// seemsGone reports whether the holder has stopped doing what kept its lock. One that has only
// disconnected may have left on purpose, as 'holdfast acquire' does.
func seemsGone(h *locks.HolderView, now locks.Time) bool {
	activity := activityOf(h, now)
	return activity == explain.Gone || activity == explain.Overdue || (activity == explain.Absent && h.Bound)
}

func newHolderRow(key string, h *locks.HolderView, now locks.Time, isOperator, canAct bool) holderRow {
	held, percent := now.Sub(h.Since), leasePercent(h, now)
	row := holderRow{
		ID: rowID(isOperator, key, h.Token), Owner: h.Origin.Owner, Remote: orDefault(h.Origin.Remote, "–"), Transport: orDefault(h.Origin.Transport, "–"),
		Identity: h.Origin.Identity, Token: "hidden", HeldFor: explain.RoughDuration(held), Lease: explain.RoughDuration(h.Lease),
		LeasePercent: percent, LeaseLow: percent < explain.LowLeasePercent && !h.Finished, Shared: h.Shared, SlotNumbers: h.Slot.Numbers(h.MoreSlots),
		Extended: "no extension seen", Connection: h.Connection, Finished: h.Finished, ClientLost: h.ClientLost(), Value: h.Origin.Value, Resource: h.Origin.Resource,
	}
	if h.Extended != locks.Never {
		row.Extended = "extended " + explain.RoughDuration(now.Sub(h.Extended)) + " ago"
	}
	if isOperator {
		row.Token = formatToken(h.Token)
	}
	if canAct {
		row.ForceURL = forceURL(key, formatToken(h.Token))
	}
	return row
}

// leasePercent returns how much is left of the lease that began with the last extension, or with
// the grant if the node has seen none.
func leasePercent(h *locks.HolderView, now locks.Time) int {
	began := h.Since
	if h.Extended != locks.Never {
		began = h.Extended
	}
	return percentOf(h.Lease, now.Sub(began)+h.Lease)
}

func newWaiterRow(key string, w *locks.WaiterView, now locks.Time, isOperator, canAct bool) waiterRow {
	row := waiterRow{
		ID: rowID(isOperator, key, w.Ticket), Position: explain.GroupDigits(w.Position), Owner: w.Origin.Owner, Remote: orDefault(w.Origin.Remote, "–"),
		Waited: explain.RoughDuration(now.Sub(w.Since)), TimeLeft: "no limit", Weight: int(w.Weight), Pattern: w.Origin.Resource, Shared: w.Shared, Connected: w.Connected,
	}
	if w.Ticket.IsZero() {
		row.ID = rowID(isOperator, key, w.Since, w.Origin.Owner, w.Origin.Remote)
	}
	if w.Wait > 0 {
		row.TimeLeft = explain.RoughDuration(w.Wait)
	}
	if canAct && !w.Ticket.IsZero() {
		row.RemoveURL = removeURL(key, hex.EncodeToString(w.Ticket[:]))
	}
	return row
}

// describeNextEvent returns a sentence on what will happen to the key if no client acts.
func describeNextEvent(v *locks.KeyView) string {
	switch {
	case v.Mode == locks.ModePool:
		return "A resource that becomes free goes to the oldest waiter that matches it."
	case v.HoldersTotal == 0 && v.WaitersTotal == 0:
		return "The next request for this key is granted immediately."
	case v.HoldersTotal == 0:
		return "It is about to be granted to the first waiter."
	}
	soonest := v.Holders[0].Lease
	for i := range v.Holders {
		soonest = min(soonest, v.Holders[i].Lease)
	}
	ends := "If its holder does nothing, the lease expires in " + explain.RoughDuration(soonest)
	if v.HoldersTotal > 1 {
		ends = "If its holders do nothing, the first lease expires in " + explain.RoughDuration(soonest)
	}
	if h := &v.Holders[0]; v.HoldersTotal == 1 && h.Connection == locks.Disconnected {
		ends = "Unless its holder returns, the lease expires in " + explain.RoughDuration(soonest)
	} else if v.HoldersTotal == 1 && h.Connection == locks.Connected && h.Extended != locks.Never {
		ends = "Its holder keeps it for as long as it extends the lease, which has " + explain.RoughDuration(soonest) + " left"
	}
	if v.HoldersTotal == 1 && v.Holders[0].Finished {
		ends = "Its holder has finished, and the hold ends by itself in " + explain.RoughDuration(soonest)
	} else if len(v.Holders) == v.HoldersTotal && !slices.ContainsFunc(v.Holders, func(h locks.HolderView) bool { return !h.Finished }) {
		ends = "Its holders have finished, and the first hold ends by itself in " + explain.RoughDuration(soonest)
	}
	if v.WaitersTotal == 0 {
		return ends + "."
	}
	text := ends + ". The first waiter is next"
	if need := firstWaiterNeed(v); need != "" {
		text = ends + ". The first waiter " + need
	}
	if w := v.Waiters[0].Wait; w > 0 && w < soonest {
		text += ", but it times out sooner, in " + explain.RoughDuration(w)
	}
	return text + "."
}

// firstWaiterNeed says what the first waiter needs, or returns "" if that is obvious.
func firstWaiterNeed(v *locks.KeyView) string {
	w := explain.Wait{Shared: v.Waiters[0].Shared, Limit: int(v.Waiters[0].Slots), Weight: int(v.Waiters[0].Weight), Capacity: int(v.Slots), InUse: v.Used}
	if v.Mode == locks.ModeShared {
		w.Readers = v.HoldersTotal
	}
	return w.Need()
}

// formatWholeSeconds formats d truncated to seconds, for confirmation forms.
func formatWholeSeconds(d time.Duration) string {
	return explain.RoughDuration(d.Truncate(time.Second))
}
