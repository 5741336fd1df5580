package ui

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/base/membership"
	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// overviewPage is the view model of the start page, which summarizes the cluster's health.
type overviewPage struct {
	layout
	FirstStep    *firstStep
	Tiles        []tile
	Nodes        []nodeRow
	PinnedActive string // the active node's name if failback is suspended; otherwise ""
	HeldBack     string // why the cluster version does not rise; "" if nothing holds it back
	Charts       []chart
	TopLists     []topList
	Hot          hotKeys
}

// tile is one headline number on the overview.
type tile struct {
	Label string
	Value string
	Note  string
	URL   string
}

// nodeRow is one row of the table of cluster nodes.
type nodeRow struct {
	Rank         string
	Name         string
	Self         bool
	Role         badge
	Since        string
	SinceAt      displayTime
	Version      string
	Addresses    []string
	Position     string // epoch and sequence number; "" if unknown
	Lag          string
	LagTime      string // "" unless the node is behind
	Synced       bool
	Reason       string
	Refused      string
	Membership   string // empty in priority mode
	Disk         string
	SlowDisk     bool
	CanStop      string // "no" or "unknown", if there is a StopObstacle
	StopObstacle string // why the cluster might not keep serving without it; empty if it would
	URL          string // that node's dashboard
}

// topList is a short ranked list of keys.
type topList struct {
	Title     string
	EmptyText string // shown if there are no rows
	Rows      []topListRow
	URL       string // link to the full list

	Relation string // label before each owner, such as "held by"
}

type topListRow struct {
	ID       string // "" if the list has each key only once
	Key      string
	Owner    string
	Value    string
	Liveness locks.Liveness // of the holder, if Owner is one
}

func (u *UI) serveOverview(w http.ResponseWriter, r *http.Request) {
	n, viewer := u.cfg.Node, u.newViewer(r)
	st, top := n.Status(), viewer.currentTopKeys()
	var samples []node.Sample
	if u.cfg.Samples != nil {
		samples = u.cfg.Samples()
	}
	p := overviewPage{layout: u.newLayout(r, "overview", "Overview"), FirstStep: u.newFirstStep(r)}
	p.Tiles = append(keyTiles(viewer.countKeys(), top), activityTiles(&st, n.Clients(), samples, p.KeyPrefixes != "")...)
	p.Tiles = append(p.Tiles, modeTile(st.Quorum, u.cfg.Replication))
	at := u.cfg.Active()
	p.Nodes = nodeRows(u.membersForBrowser(r), st.Quorum, at, p.now, n.Frozen())
	p.Charts = overviewCharts(samples, len(p.Nodes) > 1)
	if !at.Here { // most charts have data only while the node is active
		p.Charts = slices.DeleteFunc(p.Charts, func(c chart) bool { return c.Empty != "" })
	}
	p.HeldBack = heldBackNote(st.ClusterVersion)
	if at.FailbackSuspended {
		p.PinnedActive = at.Name
	}
	p.TopLists, p.Hot = append(viewer.topLists(top), viewer.recentExpiries(p.now)), top.hot
	for i := range p.TopLists {
		p.TopLists[i].EmptyText = p.noneKnown(p.TopLists[i].EmptyText)
	}
	writePage(w, r, http.StatusOK, overviewView(p))
}

func orDefault(text, other string) string {
	if text == "" {
		return other
	}
	return text
}

// keyTiles returns the tiles about the keys that the viewer may read.
func keyTiles(n keyCounts, top *topKeys) []tile {
	longest, url := "–", "/ui/locks?sort=oldest_wait"
	if len(top.waitedLongest) > 0 {
		longest, url = explain.RoughDuration(top.at.Sub(top.waitedLongest[0].OldestWait)), keyURL(top.waitedLongest[0].Key)
	}
	return []tile{
		{"Held", explain.GroupDigits(n.held), "on " + explain.Pluralize(n.keys, "key"), "/ui/locks?state=held"},
		{"Waiting", explain.GroupDigits(n.waiting), "", "/ui/locks?min_waiters=1&sort=waiters"},
		{"Longest wait", longest, "now", url},
	}
}

// activityTiles returns the tiles with node-wide rates and counts, which are not tracked per key.
// If limited is set, the viewer may read only some keys, and the tiles say that they cover all.
func activityTiles(st *node.Status, clients []node.Client, samples []node.Sample, limited bool) []tile {
	var last node.Sample
	var expired uint64
	if len(samples) > 0 {
		last = samples[len(samples)-1]
	}
	for i := range samples {
		expired += uint64(samples[i].Expiries)
	}
	all := []tile{
		{"Grants", explain.GroupDigits(last.Grants) + "/s", "", ""},
		{"Timeouts", explain.GroupDigits(last.Timeouts) + "/s", "", "/ui/events?kind=timeout"},
		{"Expired leases", explain.GroupDigits(expired), "in 10m", "/ui/events?kind=expired"},
		{"Connections", explain.GroupDigits(st.Sessions), summarizeTransports(clients), "/ui/clients"},
	}
	if limited {
		all[0].Note = "across all keys"
		all[1].Note = "across all keys"
		all[2].Note = "in 10m, across all keys"
		all[3].URL = ""
	}
	if !serves(st.Role) {
		all[0].Value = "–"
		all[0].Note = "not active"
		all[1].Value = "–"
		all[1].Note = "not active"
		all[2].Note = strings.Replace(all[2].Note, "10m", explain.RoughDuration(time.Duration(len(samples))*time.Second), 1)
		all[3].Note = strings.TrimSpace(all[3].Note + " to this node")
	}
	return all
}

// summarizeTransports returns the number of clients per transport, such as "2 native, 1 ws".
func summarizeTransports(clients []node.Client) string {
	counts := map[string]int{}
	for i := range clients {
		counts[orDefault(clients[i].Origin.Transport, "other")]++
	}
	var words []string
	for name, n := range counts {
		words = append(words, explain.GroupDigits(n)+" "+name)
	}
	slices.Sort(words)
	return strings.Join(words, ", ")
}

// nodeRows returns a row for each listed node, and for each Raft member that is not listed. q is nil
// except in Raft mode.
func nodeRows(members []node.Member, q *node.Quorum, at node.ActiveNode, now time.Time, frozen bool) []nodeRow {
	var all []nodeRow
	for _, m := range members {
		row := newNodeRow(&m, now, frozen && m.Self)
		if !at.Here && m.Synced { // only the active node measures the lag
			row.Lag, row.LagTime = "–", ""
		}
		all = append(all, row)
	}
	cluster := node.ObserveCluster(members, q, at)
	for _, name := range cluster.Unlisted() {
		row := newNodeRow(&node.Member{Name: name, Reason: "not in HOLDFAST_PEERS"}, now, false)
		row.Rank = "–"
		all = append(all, row)
	}
	noService := cluster.Health().State == membership.NoService
	for i := range all {
		if noService { // there is nothing to be in sync with
			all[i].Lag, all[i].LagTime = "–", ""
		}
		all[i].Membership = string(cluster.StatusOf(all[i].Name))
		if all[i].Membership == string(membership.NonMember) {
			all[i].Membership = "not a member"
		}
		if _, err := cluster.CheckStop(all[i].Name); err != nil {
			all[i].CanStop, all[i].StopObstacle = "no", err.Error()
		} else if cluster.MayServeUnseen(all[i].Name) {
			all[i].CanStop, all[i].StopObstacle = "unknown", "it "+membership.PartitionCaveat
		}
	}
	return all
}

func newNodeRow(m *node.Member, now time.Time, frozen bool) nodeRow {
	row := nodeRow{
		Rank: explain.GroupDigits(m.Rank + 1), Name: m.Name, Self: m.Self, Role: roleBadge(m.Role, frozen), Version: orDefault(m.Version, "–"),
		Since: formatAge(now, m.Since), SinceAt: newDisplayTime(m.Since), Lag: "–",
		Synced: m.Synced, Reason: orDefault(m.Reason, "–"), Refused: m.Refused,
		Disk: orDefault(string(m.Disk), "unknown"), SlowDisk: m.Disk == node.DiskSlow,
	}
	if !m.Alive {
		row.Role = badge{"unreachable", "gone"}
		if !m.Since.IsZero() {
			row.Since = "last seen " + row.Since + " ago"
		}
	}
	if m.Native != "" {
		row.Addresses = append(row.Addresses, m.Native)
	}
	row.Addresses = append(row.Addresses, m.HTTP...)
	if !m.Self && len(m.HTTP) > 0 {
		row.URL = m.HTTP[0] + "/"
	}
	if m.Epoch != 0 {
		row.Position = "epoch " + formatToken(m.Epoch) + ", seq " + explain.GroupDigits(m.Seq)
	}
	switch {
	case m.Role == node.Active: // lag is measured against it
	case m.Alive && m.Behind > 0:
		row.Lag, row.LagTime = explain.Pluralize(int(m.Behind), "event"), explain.RoughDuration(m.Lag)
	case m.Alive && m.Synced:
		row.Lag = "in sync"
	case m.Alive:
		row.Lag = "out of sync"
	}
	return row
}
