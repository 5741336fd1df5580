package ui

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/node"
)

// clientsPage lists who is connected.
type clientsPage struct {
	frame
	Columns []header
	Rows    []clientRow
	Filter  string
	Sort    string
	Order   string
	Total   string
	Shown   string // how many of them; "" = all
}

type clientRow struct {
	ID        string
	Owner     string
	Identity  string
	Software  []run
	Remote    string
	Transport string
	Since     string
	SinceAt   moment
	Holds     string
	Waiting   string
	Pending   string
	Buffered  string
}

// clientsShown bounds the page: the filter finds the others.
const clientsShown = 500

var clientColumns = []struct {
	column
	compare func(a, b *node.ClientDetail) int
}{
	{column{name: "owner", title: "Owner"}, func(a, b *node.ClientDetail) int { return strings.Compare(a.Origin.Owner, b.Origin.Owner) }},
	{column{name: "software", title: "Software", extra: true}, func(a, b *node.ClientDetail) int { return strings.Compare(a.Software, b.Software) }},
	{column{name: "remote", title: "Address", extra: true}, func(a, b *node.ClientDetail) int { return strings.Compare(a.Origin.Remote, b.Origin.Remote) }},
	{column{name: "transport", title: "Transport", extra: true}, func(a, b *node.ClientDetail) int { return strings.Compare(a.Origin.Transport, b.Origin.Transport) }},
	{column{name: "since", title: "Open for", right: true, desc: true}, func(a, b *node.ClientDetail) int { return b.Since.Compare(a.Since) }},
	{column{name: "holds", title: "Holds", right: true, desc: true}, func(a, b *node.ClientDetail) int { return cmp.Compare(a.Holds, b.Holds) }},
	{column{name: "waiting", title: "Waiting", right: true, desc: true}, func(a, b *node.ClientDetail) int { return cmp.Compare(a.Waiting, b.Waiting) }},
	{column{name: "pending", title: "Pending", right: true, desc: true, extra: true}, func(a, b *node.ClientDetail) int { return cmp.Compare(a.Pending, b.Pending) }},
	{column{name: "buffered", title: "Buffered", right: true, desc: true, extra: true}, func(a, b *node.ClientDetail) int { return cmp.Compare(a.Buffered, b.Buffered) }},
}

func (u *UI) clients(w http.ResponseWriter, r *http.Request) {
	p := clientsPageOf(r.URL.Query(), u.cfg.Node.ClientDetails(), u.cfg.Node.WallTime(u.cfg.Node.Now()))
	p.frame = u.frame(r, "clients", "Connections")
	write(w, r, http.StatusOK, clientsView(p))
}

func clientsPageOf(v url.Values, clients []node.ClientDetail, now time.Time) clientsPage {
	p := clientsPage{Filter: v.Get("q"), Sort: "since", Order: "desc"}
	by := clientColumns[0]
	for _, c := range clientColumns {
		if c.name == cmp.Or(v.Get("sort"), "since") {
			by, p.Sort = c, c.name
		}
	}
	desc := by.desc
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
	p.Total = number(len(clients))
	if len(clients) > clientsShown {
		clients, p.Shown = clients[:clientsShown], number(clientsShown)
	}
	for i := range clients {
		p.Rows = append(p.Rows, clientRowOf(&clients[i], now))
	}
	p.Columns = clientHeaders(by.name, desc, p.Filter)
	return p
}

func clientHeaders(by string, desc bool, filter string) []header {
	var all []header
	for _, c := range clientColumns {
		all = append(all, c.header(by, desc, func(order string) string {
			v := url.Values{"sort": {c.name}, "order": {order}}
			if filter != "" {
				v.Set("q", filter)
			}
			return "/ui/clients?" + v.Encode()
		}))
	}
	return all
}

func clientRowOf(c *node.ClientDetail, now time.Time) clientRow {
	o := &c.Origin
	return clientRow{
		ID: strconv.FormatUint(uint64(c.Session), 10), Owner: o.Owner, Identity: o.Identity, Software: runs(orElse(c.Software, "–")),
		Remote: orElse(o.Remote, "–"), Transport: orElse(o.Transport, "–"), Since: since(now, c.Since), SinceAt: momentOf(c.Since),
		Holds: number(c.Holds), Waiting: number(c.Waiting), Pending: number(c.Pending), Buffered: size(int64(c.Buffered)),
	}
}
