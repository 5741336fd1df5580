package ui

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/node"
)

// clientsPage is the view model of the list of client connections.
type clientsPage struct {
	layout
	Columns []columnHeader
	Rows    []clientRow
	Filter  string
	Sort    string
	Order   string
	Total   string
	Shown   string // rows shown, if the list is truncated; otherwise ""
}

type clientRow struct {
	ID        string // includes the address, because a restarted node reuses session numbers
	Owner     string
	Identity  string
	Software  []textSegment
	Remote    string
	Transport string
	OpenFor   string
	OpenedAt  displayTime
	Holds     string
	Waiting   string
	Pending   string
	Buffered  string
}

// maxClientRows limits the page. Other connections can be found with the filter.
const maxClientRows = 500

var clientColumns = []struct {
	column
	compare func(a, b *node.ClientDetail) int
}{
	{column{name: "owner", title: "Owner"}, func(a, b *node.ClientDetail) int { return strings.Compare(a.Origin.Owner, b.Origin.Owner) }},
	{column{name: "software", title: "Software", hideOnNarrow: true}, func(a, b *node.ClientDetail) int { return strings.Compare(a.Software, b.Software) }},
	{column{name: "remote", title: "Address", hideOnNarrow: true}, func(a, b *node.ClientDetail) int { return strings.Compare(a.Origin.Remote, b.Origin.Remote) }},
	{column{name: "transport", title: "Transport", hideOnNarrow: true}, func(a, b *node.ClientDetail) int { return strings.Compare(a.Origin.Transport, b.Origin.Transport) }},
	{column{name: "since", title: "Open for", alignRight: true, descByDefault: true}, func(a, b *node.ClientDetail) int { return b.Since.Compare(a.Since) }},
	{column{name: "holds", title: "Holds", alignRight: true, descByDefault: true}, func(a, b *node.ClientDetail) int { return cmp.Compare(a.Holds, b.Holds) }},
	{column{name: "waiting", title: "Waiting", alignRight: true, descByDefault: true}, func(a, b *node.ClientDetail) int { return cmp.Compare(a.Waiting, b.Waiting) }},
	{column{name: "pending", title: "Pending", alignRight: true, descByDefault: true, hideOnNarrow: true}, func(a, b *node.ClientDetail) int { return cmp.Compare(a.Pending, b.Pending) }},
	{column{name: "buffered", title: "Buffered", alignRight: true, descByDefault: true, hideOnNarrow: true}, func(a, b *node.ClientDetail) int { return cmp.Compare(a.Buffered, b.Buffered) }},
}

func (u *UI) serveClients(w http.ResponseWriter, r *http.Request) {
	p := newClientsPage(r.URL.Query(), u.cfg.Node.ClientDetails(), u.cfg.Node.WallTime(u.cfg.Node.Now()))
	p.layout = u.newLayout(r, "clients", "Connections")
	writePage(w, r, http.StatusOK, clientsView(p))
}

func newClientsPage(v url.Values, clients []node.ClientDetail, now time.Time) clientsPage {
	p := clientsPage{Filter: v.Get("q"), Sort: "since", Order: "desc"}
	by := clientColumns[0]
	for _, c := range clientColumns {
		if c.name == cmp.Or(v.Get("sort"), "since") {
			by, p.Sort = c, c.name
		}
	}
	desc := by.descByDefault
	if order := v.Get("order"); order == "asc" || order == "desc" {
		desc = order == "desc"
	}
	p.Order = orderName(desc)
	if p.Filter != "" {
		clients = slices.DeleteFunc(clients, func(c node.ClientDetail) bool {
			o := &c.Origin
			return !slices.ContainsFunc([]string{o.Owner, o.Remote, o.Identity, c.Software}, func(s string) bool { return strings.Contains(s, p.Filter) })
		})
	}
	slices.SortFunc(clients, func(a, b node.ClientDetail) int {
		c := by.compare(&a, &b)
		if desc {
			c = -c
		}
		return cmp.Or(c, cmp.Compare(a.Session, b.Session))
	})
	p.Total = explain.GroupDigits(len(clients))
	if len(clients) > maxClientRows {
		clients, p.Shown = clients[:maxClientRows], explain.GroupDigits(maxClientRows)
	}
	for i := range clients {
		p.Rows = append(p.Rows, newClientRow(&clients[i], now))
	}
	p.Columns = clientHeaders(by.name, desc, p.Filter)
	return p
}

func clientHeaders(by string, desc bool, filter string) []columnHeader {
	var all []columnHeader
	for _, c := range clientColumns {
		all = append(all, c.buildHeader(by, desc, func(order string) string {
			v := url.Values{"sort": {c.name}, "order": {order}}
			if filter != "" {
				v.Set("q", filter)
			}
			return "/ui/clients?" + v.Encode()
		}))
	}
	return all
}

func newClientRow(c *node.ClientDetail, now time.Time) clientRow {
	o := &c.Origin
	return clientRow{
		ID: fmt.Sprint(c.Session, " ", o.Remote), Owner: o.Owner, Identity: o.Identity, Software: splitInvisible(orDefault(c.Software, "–")),
		Remote: orDefault(o.Remote, "–"), Transport: orDefault(o.Transport, "–"), OpenFor: formatAge(now, c.Since), OpenedAt: newDisplayTime(c.Since),
		Holds: explain.GroupDigits(c.Holds), Waiting: explain.GroupDigits(c.Waiting), Pending: explain.GroupDigits(c.Pending), Buffered: formatBytes(int64(c.Buffered)),
	}
}
