package ui

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/base/membership"
	"holdfast/internal/node"
	"holdfast/internal/web/basepath"
)

// layout is the view model of what all pages share: header, menu, banners and footer.
type layout struct {
	Title         string
	Page          string // the menu entry to highlight
	Node          string
	Role          badge
	Health        membership.Health
	HealthyDetail string // shown if Health has nothing to report
	Theme         string // "system", "light" or "dark"
	ReturnURL     string // URL to return to after a theme change
	Now           displayTime
	Version       string
	Identity      string // signed-in identity; "" if auth is off
	KeyPrefixes   string // key prefixes that the viewer is limited to; "": all keys
	ReadOnly      bool   // the dashboard is in read-only mode
	Live          bool   // scripts refresh the whole page, not only what it says about the nodes
	WatchPrefix   string // key prefix whose grants and releases the page watches; "": none
	Replica       *replicaNote
	OtherNodes    []navLink // links to this page on other nodes, shown if this one becomes unreachable
	Flash         *flash

	Warnings []membership.Finding // shown below the health line

	Deadlocks int // suspected deadlocks among the keys that the viewer may read

	now time.Time
}

// badge is the label and icon of a node's role.
type badge struct {
	Name  string // visible label
	Shape string // icon and CSS class: active, standby, joining, frozen, stopping or gone
}

// replicaNote is the banner that says that a page shows a replica's state, not the active node's.
type replicaNote struct {
	Behind string
	Active string // name of the active node; "" if unknown
	URL    string // this page on the active node; "" if unknown
}

// flash is the message shown at the top of a page after a form is submitted.
type flash struct {
	Text    string
	Subject []textSegment // client-supplied text that follows Text
}

func roleBadge(r node.Role, frozen bool) badge {
	switch {
	case frozen && r != node.Stopping:
		return badge{"frozen", "frozen"}
	case r == 0:
		return badge{"unknown", "gone"}
	}
	return badge{r.String(), r.String()}
}

func (u *UI) newLayout(r *http.Request, page, title string) layout {
	st := u.cfg.Node.Status()
	now, caller := u.cfg.Node.WallTime(u.cfg.Node.Now()), u.cfg.Caller(r)
	f := layout{
		Title: title, Page: page, Node: st.Name, Role: roleBadge(st.Role, u.cfg.Node.Frozen()),
		Theme: themeOf(r), ReturnURL: r.URL.RequestURI(), Now: newDisplayTime(now), Version: st.Version,
		Identity: caller.Name(), KeyPrefixes: caller.DescribePrefixes(), ReadOnly: u.cfg.Mode != Full, Live: true, now: now,
		Deadlocks: len(u.newViewer(r).deadlocks()),
	}
	if r.Method == http.MethodPost {
		f.ReturnURL = "/"
	} else if page == "help" && r.URL.Query().Has("for") { // a page that does not update fetches its banners
		f.ReturnURL = SafeReturnPath(r.URL.Query().Get("for"))
	}
	members, active := u.membersForBrowser(r), u.cfg.Active()
	cluster := node.ObserveCluster(members, st.Quorum, active)
	for i := range members {
		if members[i].Self && u.cfg.Certificate != nil {
			cluster.Nodes[i].CertificateWarning = u.cfg.Certificate().Warning
		}
	}
	f.Health, f.Warnings = cluster.Health(), cluster.Warnings()
	f.HealthyDetail = membership.DescribeHealthy(len(members))
	f.OtherNodes = linksToOtherNodes(members, f.ReturnURL)
	if !active.Here {
		f.Replica = u.newReplicaNote(r, f.ReturnURL)
	}
	return f
}

// membersForBrowser returns the cluster's members, each with its HTTP addresses rotated so that the
// best one for r's browser is first.
func (u *UI) membersForBrowser(r *http.Request) []node.Member {
	all := slices.Clone(u.cfg.Members())
	for i := range all {
		m := &all[i]
		if len(m.HTTP) > 1 {
			best := max(slices.Index(m.HTTP, u.cfg.NodeURL(r, m)), 0)
			m.HTTP = slices.Concat(m.HTTP[best:], m.HTTP[:best])
		}
	}
	return all
}

// linksToOtherNodes returns links to page on the other live nodes.
func linksToOtherNodes(members []node.Member, page string) []navLink {
	var all []navLink
	for i := range members {
		if m := &members[i]; !m.Self && m.Alive && len(m.HTTP) > 0 {
			all = append(all, navLink{Text: m.Name, URL: m.HTTP[0] + page})
		}
	}
	return all
}

// newReplicaNote describes this node's replication lag and links to page on the active node.
func (u *UI) newReplicaNote(r *http.Request, page string) *replicaNote {
	note := &replicaNote{Active: u.cfg.Active().Name}
	if note.Active != "" {
		if url := u.cfg.ActiveURL(r); url != "" {
			note.URL = url + page
		}
	}
	note.Behind = describeLag(u.cfg.Members(), note.Active)
	return note
}

// describeLag describes how far this node is behind the active node.
func describeLag(members []node.Member, active string) string {
	var self, other *node.Member
	for i := range members {
		switch m := &members[i]; {
		case m.Self:
			self = m
		case m.Name == active:
			other = m
		}
	}
	switch {
	case self == nil || other == nil || !self.Synced || self.Epoch != other.Epoch:
		return "out of sync"
	case other.Seq <= self.Seq:
		return "in sync"
	case other.Seq == self.Seq+1:
		return "1 event behind"
	}
	return fmt.Sprintf("%s events behind", explain.GroupDigits(other.Seq-self.Seq))
}

const themeCookie = "holdfast_theme"

func themeOf(r *http.Request) string {
	if c, err := r.Cookie(themeCookie); err == nil && (c.Value == "light" || c.Value == "dark") {
		return c.Value
	}
	return "system"
}

// handleSetTheme stores the chosen theme in a cookie, for browsers without JavaScript.
func (u *UI) handleSetTheme(w http.ResponseWriter, r *http.Request) {
	in, ok := u.readForm(w, r)
	if !ok {
		return
	}
	http.SetCookie(w, &http.Cookie{
		Name: themeCookie, Value: in.Get("theme"), Path: basepath.Add(r.Context(), "/"), MaxAge: 365 * 24 * 3600, SameSite: http.SameSiteLaxMode,
	})
	redirect(w, r, SafeReturnPath(in.Get("back")))
}
