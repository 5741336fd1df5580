package ui

import (
	"net/http"
	"sync"
	"time"

	"github.com/go-chi/chi/v5"

	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// Mode selects which parts of the dashboard are served.
type Mode uint8

const (
	Off      Mode = iota // no dashboard
	ReadOnly             // pages, but no forms that change locks
	Full
)

// Config holds the dashboard's data sources and callbacks.
type Config struct {
	// Mode selects which parts of the dashboard are served.
	Mode Mode

	// Node is the node to display. Required.
	Node *node.Node

	// Active and Members describe the cluster. If nil, Node's methods are used.
	Active  func() node.ActiveNode
	Members func() []node.Member

	// Samples returns samples for the charts, oldest first. nil = none.
	Samples func() []node.Sample

	// Events returns at most max recent events that match f, newest first. If nil, Node's feed is
	// used.
	Events func(f EventFilter, max int) []Event

	// Settings are the effective configuration, secrets masked.
	Settings []Setting

	// Certificate returns the port's current TLS certificate. nil means that TLS is off.
	Certificate func() Certificate

	// Limits are the lock table's limits, and MaxConnections the connection limit.
	Limits         locks.Config
	MaxConnections int

	// Replication is the name of the replication mode, or "" for a standalone node.
	Replication string

	// Caller returns the authenticated sender of r. A nil result has all rights.
	Caller func(r *http.Request) *auth.Caller

	// OnDenied, if not nil, is called for each request that exceeds the caller's rights. key is ""
	// if the request needs access to all keys.
	OnDenied func(r *http.Request, reason, key string)

	// ActiveURL returns the URL at which r's browser can reach the active node, or "" if it is
	// unknown.
	ActiveURL func(r *http.Request) string

	// NodeURL returns the HTTP address of m that r's browser can reach, or "".
	NodeURL func(r *http.Request, m *node.Member) string

	// ForwardsActions reports whether this node, if it is a standby, would pass the actions of r's
	// browser to the active node: see IsAction. nil means never.
	ForwardsActions func(r *http.Request) bool

	// RunCommand runs one command on behalf of r's caller. ok is false if no reply arrived in time.
	RunCommand func(r *http.Request, c locks.Command) (reply locks.Reply, ok bool)

	// CheckReason validates the reason that an operator gives for an action. Its error completes
	// "The reason ...", as in "is empty". It is required if Mode is Full.
	CheckReason func(text string) error

	// CheckDisableReason validates the reason for disabling a resource. It is required if Mode is Full.
	CheckDisableReason func(text string) error

	// Audit, if not nil, is called for each operator action.
	Audit func(r *http.Request, a Action)
}

// Certificate summarizes the node's TLS certificate.
type Certificate struct {
	Subject, Issuer string
	NotAfter        time.Time
	Warning         string // what is wrong with it; "" if nothing is
}

// Setting is one line of the effective configuration.
type Setting struct{ Name, Value, Source string }

// Action is an operator action, for the audit log.
type Action struct {
	Kind   string // "force-release" or "remove-waiter"
	Key    string
	Token  locks.Token
	Ticket locks.Ticket
	Reason string // as given by the operator
	Result string // the name of the reply code, "unavailable", or "repeated" if an operator had already done it
}

// Event is a notice from the node's feed, prepared for display.
type Event struct {
	Seq      uint64
	At       time.Time
	Kind     string // role, peer, expired, forced, …
	Severity Severity
	Key      string // "" if the event is not about a key
	Owner    string
	Token    locks.Token
	Text     string // human-readable description
	Identity string // the operator, for operator actions
	Remote   string // the operator's address
	Reason   string
	Result   string
	Gap      uint64 // number of events lost before this one
}

// Severity determines how prominently an event is displayed.
type Severity uint8

const (
	Info Severity = iota
	Warning
	Alarm
)

// EventFilter selects events.
type EventFilter struct {
	Kind   string       // name of an event category; "": all
	Key    string       // exactly this key; "" = any
	Prefix string       // key prefix; "" = any
	For    *auth.Caller // only events that this caller may read; nil: all
}

// UI is the dashboard of one node. Its handlers are safe for concurrent use.
type UI struct {
	cfg Config

	mu        sync.Mutex // guards cachedTop; held during the scan that computes it
	cachedTop *topKeys
}

// New returns the dashboard for cfg.
func New(cfg Config) *UI {
	if cfg.Active == nil {
		cfg.Active = cfg.Node.Active
	}
	if cfg.Members == nil {
		cfg.Members = cfg.Node.Members
	}
	if cfg.Events == nil {
		cfg.Events = eventsFromFeed(cfg.Node.Feed())
	}
	return &UI{cfg: cfg, cachedTop: new(topKeys)}
}

// IsAction reports whether path belongs to an operator action, which only the active node serves.
func IsAction(path string) bool {
	return path == "/ui/force" || path == "/ui/remove" || path == resourcePath
}

// ShowsKeys reports whether r asks for a page that says who holds a key, as the forms of actions do.
func ShowsKeys(r *http.Request) bool {
	switch r.URL.Path {
	case "/ui/lock", "/ui/locks", "/ui/owner", "/ui/history", "/ui/deadlocks":
		return true
	}
	return IsAction(r.URL.Path) && r.Method != http.MethodPost
}

// canAct reports whether this node can serve or forward the actions of r's browser.
func (u *UI) canAct(r *http.Request) bool {
	return u.cfg.Mode == Full && u.servesOrForwards(r)
}

// servesOrForwards reports whether this node is active, or passes the requests of r's client on.
func (u *UI) servesOrForwards(r *http.Request) bool {
	return u.cfg.Active().Here || (u.cfg.ForwardsActions != nil && u.cfg.ForwardsActions(r))
}

// Routes registers the pages on r, which must already authenticate requests.
func (u *UI) Routes(r chi.Router) {
	get := func(path string, h http.HandlerFunc) { r.Get(path, h); r.Head(path, h) }
	get("/", u.serveOverview)
	get("/ui", func(w http.ResponseWriter, r *http.Request) { redirect(w, r, "/") })
	get("/ui/locks", u.serveKeys)
	get("/ui/lock", u.serveKey)
	get("/ui/owner", u.serveOwner)
	get("/ui/history", u.serveHistory)
	get("/ui/deadlocks", u.serveDeadlocks)
	get("/ui/events", u.serveEvents)
	get("/ui/clients", u.requireAllKeys(u.serveClients))
	get("/ui/node", u.requireAllKeys(u.serveNode))
	get("/ui/help", u.serveHelp)
	r.Post("/ui/theme", u.handleSetTheme)
	if u.cfg.Mode != Full {
		return
	}
	get("/ui/force", u.serveForceForm)
	get("/ui/remove", u.serveRemoveForm)
	get(resourcePath, u.serveResourceForm)
	r.Post(resourcePath, u.handleResource)
	r.Post("/ui/force", u.handleForceRelease)
	r.Post("/ui/remove", u.handleRemoveWaiter)
}
