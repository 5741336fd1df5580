package ui

import (
	"fmt"
	"net/http"
	"runtime"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// nodePage is the view model of this node's details, limits and configuration.
type nodePage struct {
	layout
	Details  []labeledValue
	Limits   []limitRow
	Settings []Setting
	Links    []navLink
}

type labeledValue struct{ Name, Value string }

// limitRow shows a limit and its current usage.
type limitRow struct {
	Name        string
	Setting     string
	Used        string
	Max         string
	UsedPercent int
	High        bool
}

func (u *UI) serveNode(w http.ResponseWriter, r *http.Request) {
	st := u.cfg.Node.Status()
	p := nodePage{layout: u.newLayout(r, "node", "This node"), Settings: u.cfg.Settings, Limits: limitRows(&st, &u.cfg.Limits, u.cfg.MaxConnections)}
	p.Details = append(nodeDetails(&st, &p.layout), certificateDetails(u.cfg.Certificate, p.now)...)
	p.Links = []navLink{
		{Text: "Metrics", URL: "/metrics"}, {Text: "API description (OpenAPI)", URL: "/v1/openapi.json"},
		{Text: "Health", URL: "/healthz?verbose=1"}, {Text: "Node as JSON", URL: "/v1/node"}, {Text: "Cluster as JSON", URL: "/v1/cluster"},
	}
	writePage(w, r, http.StatusOK, nodeView(p))
}

func nodeDetails(st *node.Status, f *layout) []labeledValue {
	return []labeledValue{
		{"Name", st.Name},
		{"Version", orDefault(st.Version, "–")},
		{"Go", runtime.Version() + " " + runtime.GOOS + "/" + runtime.GOARCH},
		{"Started", newDisplayTime(st.Started).Full + ", " + formatAge(f.now, st.Started) + " ago"},
		{"Role", st.Role.String() + " for " + formatAge(f.now, st.Since) + ": " + st.Reason},
		{"Epoch", formatToken(st.Epoch)},
		{"Cluster version", fmt.Sprint(st.ClusterVersion.InForce)},
		{"Events in this epoch", explain.GroupDigits(st.Seq)},
		{"Default lease", explain.RoughDuration(st.DefaultLease)},
		{"Maximum lease", explain.RoughDuration(st.MaxLease)},
		{"Reattach grace", explain.RoughDuration(st.ReattachGrace)},
	}
}

// certificateDetails describes the server's TLS certificate. current is nil if TLS is off.
func certificateDetails(current func() Certificate, at time.Time) []labeledValue {
	if current == nil {
		return []labeledValue{{"Certificate", "none: TLS is off"}}
	}
	c := current()
	end := "until " + newDisplayTime(c.NotAfter).Full
	if days := int(c.NotAfter.Sub(at).Hours() / 24); c.NotAfter.Before(at) {
		end = "expired on " + newDisplayTime(c.NotAfter).Full
	} else {
		end += ", for another " + explain.Pluralize(days, "day")
	}
	issuer := c.Issuer
	if issuer == c.Subject {
		issuer = "itself"
	}
	return []labeledValue{{"Certificate", c.Subject}, {"Issued by", issuer}, {"Valid", end}}
}

// highUsagePercent is the usage at which a limit is highlighted.
const highUsagePercent = 80

func limitRows(st *node.Status, c *locks.Config, connections int) []limitRow {
	row := func(name, setting string, used, limit int64, text func(int64) string) limitRow {
		r := limitRow{Name: name, Setting: setting, Used: text(used), Max: text(limit)}
		if limit > 0 {
			r.UsedPercent = int(min(used*100/limit, 100))
		}
		r.High = r.UsedPercent >= highUsagePercent
		return r
	}
	count := func(n int64) string { return explain.GroupDigits(n) }
	return []limitRow{
		row("Keys", "HOLDFAST_MAX_KEYS", int64(st.Stats.Keys), int64(c.MaxKeys), count),
		row("Key bytes", "HOLDFAST_MAX_KEY_BYTES", st.Stats.KeyBytes, c.MaxKeyBytes, formatBytes),
		row("Holders", "HOLDFAST_MAX_HOLDERS", int64(st.Stats.Held), int64(c.MaxAllHolders), count),
		row("Waiters", "HOLDFAST_MAX_WAITERS", int64(st.Stats.Waiters), int64(c.MaxWaiters), count),
		row("Connections", "HOLDFAST_MAX_CONNECTIONS", int64(st.Sessions), int64(connections), count),
	}
}
