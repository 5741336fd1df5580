package ui

import (
	"holdfast/internal/base/explain"
	"holdfast/internal/node/feed"
)

// eventCategory is a group of event types that the events page can filter by.
type eventCategory struct {
	name, title string
	types       []feed.Type // nil: all types but grants and releases
}

var eventCategories = []eventCategory{
	{name: "", title: "All"},
	{"role", "Roles", []feed.Type{feed.Role}},
	{"handoff", "Switchovers", []feed.Type{feed.Switchover}},
	{"peer", "Peers", []feed.Type{feed.Peer, feed.SplitBrain, feed.Cluster}},
	{"merge", "Merges", []feed.Type{feed.Merge, feed.Superseded}},
	{"expired", "Expiries", []feed.Type{feed.Expired}},
	{"timeout", "Timeouts", []feed.Type{feed.Timeout}},
	{"deadlock", "Deadlocks", []feed.Type{feed.Deadlock}},
	{"operator", "Operators", []feed.Type{feed.Operator, feed.Forced, feed.Removed, feed.Pool}},
	{"auth", "Auth failures", []feed.Type{feed.Auth}},
	{"limit", "Limits", []feed.Type{feed.Limit}},
	{"grant", "Grants and releases", grantReleaseTypes},
}

var grantReleaseTypes = []feed.Type{feed.Grant, feed.Release}

// categoryByName returns the named category, or the "All" category for an unknown name.
func categoryByName(name string) eventCategory {
	for _, k := range eventCategories {
		if k.name == name {
			return k
		}
	}
	return eventCategories[0]
}

// eventsFromFeed returns the default Config.Events, which reads a node's feed.
func eventsFromFeed(from *feed.Feed) func(EventFilter, int) []Event {
	return func(f EventFilter, limit int) (all []Event) {
		k := categoryByName(f.Kind)
		filter := feed.Filter{Types: k.types, Prefix: f.Prefix, Key: f.Key, Traffic: k.name == "grant" || f.Key != "", For: f.For}
		for _, n := range from.Recent(filter, limit) {
			all = append(all, newEvent(&n))
		}
		return all
	}
}

// eventStyle is the severity and the base text of a type of notice.
type eventStyle struct {
	severity Severity
	text     string
}

var eventStyles = map[feed.Type]eventStyle{
	feed.Role:       {Warning, ""},
	feed.Switchover: {Info, ""},
	feed.Peer:       {Warning, ""},
	feed.Merge:      {Warning, ""},
	feed.SplitBrain: {Alarm, ""},
	feed.Cluster:    {Warning, ""},
	feed.Operator:   {Warning, ""},
	feed.Expired:    {Warning, "lease expired"},
	feed.Forced:     {Warning, "force-released by an operator"},
	feed.Superseded: {Alarm, "superseded by another grant after a split brain"},
	feed.Removed:    {Info, "waiter removed by an operator"},
	feed.Timeout:    {Info, "wait timed out"},
	feed.Deadlock:   {Alarm, "suspected deadlock"},
	feed.Auth:       {Warning, "authentication failed"},
	feed.Limit:      {Warning, "limit reached"},
	feed.Pool:       {Warning, ""},
	feed.Grant:      {Info, "granted"},
	feed.Release:    {Info, "released"},
}

// newEvent converts a feed notice for display.
func newEvent(n *feed.Notice) Event {
	m := eventStyles[n.Type]
	e := Event{
		Seq: n.Seq, At: n.At, Kind: n.Type.String(), Severity: m.severity, Key: n.Key, Owner: n.Owner, Token: n.Token,
		Text: m.text, Identity: n.Who, Remote: n.From, Reason: n.Why, Result: n.Result, Gap: n.Skipped,
	}
	switch {
	case n.Type == feed.Role:
		e.Text = "became " + n.Role + ": " + n.Text
	case n.Weight > 1:
		e.Text += " " + explain.Pluralize(int(n.Weight), "slot")
	case n.Type == feed.Operator, n.Type == feed.Pool:
		e.Text = n.Action
	case m.text != "" && n.Text != "":
		e.Text += ": " + n.Text
	case n.Text != "":
		e.Text = n.Text
	}
	if n.Resource != "" {
		e.Text += ": " + n.Resource
	}
	if n.Node != "" {
		e.Text = n.Node + ": " + e.Text
	}
	return e
}
