package ui

import (
	"encoding/hex"
	"net/http"
	"net/url"
	"time"

	"holdfast/internal/history"
	"holdfast/internal/locks"
)

// keyPage is all about one key.
type keyPage struct {
	frame
	Key       []run
	Raw       string // as it is
	State     string // held or free
	Mode      string
	Slots     string
	Holders   []holderRow
	HeldBy    string // how many
	Waiters   []waiterRow
	WaitedBy  string
	Forecast  string // what happens next
	Events    []eventRow
	Timeline  timeline
	History   historyList
	Operable  bool // the viewer may force and remove
	Following string

	MoreHolders, MoreWaiters int // not in the tables
}

type holderRow struct {
	Owner      string
	Remote     string
	Transport  string
	Identity   string
	Token      string
	HeldFor    string
	Lease      string
	Bar        int
	Low        bool
	Shared     bool
	Extended   string
	Connection locks.Connection
	Force      string // the form that ends it; "" = none
}

type waiterRow struct {
	Position  string
	Owner     string
	Remote    string
	Waited    string
	Left      string
	Shared    bool
	Connected bool
	Remove    string // the form that takes it out; "" = none
}

const (
	holdersShown = 100
	waitersShown = 200
	eventsOfKey  = 20
)

func (u *UI) key(w http.ResponseWriter, r *http.Request) {
	key := r.URL.Query().Get("key")
	if !u.mayLook(w, r, key) {
		return
	}
	now := u.cfg.Node.Now()
	v, _, _ := u.cfg.Node.View([]byte(key), holdersShown, waitersShown)
	sight := u.sight(r)
	acts := sight.operate && u.cfg.Mode == Full && u.cfg.Active().Here
	p := keyPageOf(&v, now, sight.operate, acts)
	p.frame = u.frame(r, "locks", "Key")
	p.Flash = flashOf(r.URL.Query(), key)
	p.Following = r.URL.RequestURI()
	p.History = sight.history(history.Query{Key: key, Limit: recentRecords}, url.Values{"key": {key}})
	p.Timeline = timelineOf(append(currentRecords(&v, now, u.cfg.Node.WallTime(now)), p.History.records...))
	p.Events = eventRows(sight.events(EventFilter{Key: key}, eventsOfKey), p.now)
	write(w, r, http.StatusOK, keyView(p))
}

func keyPageOf(v *locks.KeyView, now locks.Time, operate, acts bool) keyPage {
	p := keyPage{
		Key: runs(v.Key), Raw: v.Key, State: "held", Mode: modeText(v.Mode, v.Slots), Slots: number(v.Slots),
		HeldBy: number(v.HoldersTotal), WaitedBy: number(v.WaitersTotal), Forecast: forecast(v), Operable: acts,
		MoreHolders: v.HoldersTotal - len(v.Holders), MoreWaiters: v.WaitersTotal - len(v.Waiters),
	}
	if v.Mode == locks.ModeFree {
		p.State = "free"
	}
	for i := range v.Holders {
		p.Holders = append(p.Holders, holderRowOf(v.Key, &v.Holders[i], now, operate, acts))
	}
	for i := range v.Waiters {
		p.Waiters = append(p.Waiters, waiterRowOf(v.Key, &v.Waiters[i], now, acts))
	}
	return p
}

func holderRowOf(key string, h *locks.HolderView, now locks.Time, operate, acts bool) holderRow {
	held := now.Sub(h.Since)
	row := holderRow{
		Owner: h.Origin.Owner, Remote: orElse(h.Origin.Remote, "–"), Transport: orElse(h.Origin.Transport, "–"),
		Identity: h.Origin.Identity, Token: "hidden", HeldFor: span(held), Lease: span(h.Lease),
		Bar: share(h.Lease, held+h.Lease), Low: h.Lease < lowLease, Shared: h.Shared,
		Extended: "no extension seen", Connection: h.Connection,
	}
	if h.Extended != locks.Never {
		row.Extended = "extended " + span(now.Sub(h.Extended)) + " ago"
	}
	if operate {
		row.Token = tokenText(h.Token)
	}
	if acts {
		row.Force = "/ui/force?" + url.Values{"key": {key}, "token": {tokenText(h.Token)}}.Encode()
	}
	return row
}

func waiterRowOf(key string, w *locks.WaiterView, now locks.Time, acts bool) waiterRow {
	row := waiterRow{
		Position: number(w.Position), Owner: w.Origin.Owner, Remote: orElse(w.Origin.Remote, "–"),
		Waited: span(now.Sub(w.Since)), Left: "no limit", Shared: w.Shared, Connected: w.Connected,
	}
	if w.Wait > 0 {
		row.Left = span(w.Wait)
	}
	if acts && !w.Ticket.IsZero() {
		row.Remove = "/ui/remove?" + url.Values{"key": {key}, "ticket": {hex.EncodeToString(w.Ticket[:])}}.Encode()
	}
	return row
}

// forecast says what happens next.
func forecast(v *locks.KeyView) string {
	switch {
	case v.HoldersTotal == 0 && v.WaitersTotal == 0:
		return "The next request for this key is granted immediately."
	case v.HoldersTotal == 0:
		return "It is about to be granted to the first waiter."
	}
	soonest := v.Holders[0].Lease
	for i := range v.Holders {
		soonest = min(soonest, v.Holders[i].Lease)
	}
	ends := "If its holder does nothing, the lease expires in " + span(soonest)
	if v.HoldersTotal > 1 {
		ends = "If its holders do nothing, the first lease expires in " + span(soonest)
	}
	if v.WaitersTotal == 0 {
		return ends + "."
	}
	text := ends + ". The first waiter is next"
	if w := v.Waiters[0].Wait; w > 0 && w < soonest {
		text += ", but it times out sooner, in " + span(w)
	}
	return text + "."
}

// flashOf says what a form has done, from the address that it led to.
func flashOf(v url.Values, key string) *flash {
	texts := map[string]string{
		"forced":  "Force-released",
		"removed": "Removed a waiter from the queue of",
	}
	if text := texts[v.Get("done")]; text != "" {
		return &flash{"good", text, runs(key)}
	}
	return nil
}

// whole is a duration to the second, for what is read out before a decision.
func whole(d time.Duration) string { return span(d.Truncate(time.Second)) }
