package httpapi

import (
	"net/url"
	"strings"
	"time"

	"holdfast/internal/base/membership"
)

func baseURLs(a membership.Addresses) (all []url.URL) {
	for _, text := range a.HTTP {
		if u, err := url.Parse(text); err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" {
			all = append(all, baseURL(u))
		}
	}
	return all
}

// HTTPEndpoints returns the host and port of each valid URL.
func HTTPEndpoints(a membership.Addresses) (all []string) {
	for _, base := range baseURLs(a) {
		all = append(all, hostPort(&base))
	}
	return all
}

// Node holds the fields of GET /v1/node that the CLI uses.
type Node struct {
	Name     string            `json:"name"`
	Version  string            `json:"version"`
	Role     string            `json:"role"`
	Held     int               `json:"held"`
	Waiters  int               `json:"waiters"`
	Keys     int               `json:"keys"`
	Sessions int               `json:"sessions"`
	Replies  map[string]uint64 `json:"replies"` // totals since the node started, by outcome

	CertificateWarning string `json:"certificate_warning"`
	HistoryCopy        string `json:"history_copy"`
}

// Lock is the response of GET /v1/lock. Durations are in seconds.
type Lock struct {
	Key          string   `json:"key"`
	State        string   `json:"state"`
	Mode         string   `json:"mode"`
	Slots        int      `json:"slots"`
	SlotsUsed    int      `json:"slots_used"`
	Holders      []Holder `json:"holders"`
	HoldersTotal int      `json:"holders_total"`
	Waiters      []Waiter `json:"waiters"`
	WaitersTotal int      `json:"waiters_total"`

	Resources []Resource `json:"resources"` // of a pool
}

// ModePool is the Mode of a pool.
const ModePool = "pool"

// Resource is one resource of a pool.
type Resource struct {
	Name             string    `json:"name"`
	State            string    `json:"state"`
	Reason           string    `json:"reason"` // empty unless it is disabled or removed
	DisabledBy       string    `json:"disabled_by"`
	DisabledIdentity string    `json:"disabled_identity"`
	DisabledAt       time.Time `json:"disabled_at"`
}

// IsRemoved reports whether the resource is listed only until its holder is done.
func (r Resource) IsRemoved() bool { return r.Reason != "" && r.DisabledAt.IsZero() }

// Matches reports whether an acquire with that pattern can get the resource of that name.
func Matches(pattern, name string) bool {
	prefix, isWildcard := strings.CutSuffix(pattern, "*")
	return pattern == name || (isWildcard && strings.HasPrefix(name, prefix))
}

// Holder is a client that holds a key.
type Holder struct {
	Owner   string  `json:"owner"`
	Remote  string  `json:"remote"`
	Token   uint64  `json:"token"` // 0 if this auth token may not see it
	Lease   float64 `json:"lease"`
	HeldFor float64 `json:"held_for"`
	Shared  bool    `json:"shared"`
	Value   string  `json:"value"`
	Slot    *int    `json:"slot"`  // nil: none
	Slots   int     `json:"slots"` // its own limit

	Resource    string   `json:"resource"`
	SlotNumbers []int    `json:"slot_numbers"`
	ExtendedAgo *float64 `json:"extended_ago"` // nil: no extension seen
	Connected   *bool    `json:"connected"`    // nil: unknown
	Finished    bool     `json:"finished"`     // it is done, and has left the key held
}

// Waiter is a client in a key's queue.
type Waiter struct {
	Position   int      `json:"position"`
	Owner      string   `json:"owner"`
	Remote     string   `json:"remote"`
	WaitingFor float64  `json:"waiting_for"`
	Wait       *float64 `json:"wait"`   // remaining wait; nil if unlimited
	Ticket     string   `json:"ticket"` // empty if there is none, or this auth token may not see it
	Connected  bool     `json:"connected"`
	Slots      int      `json:"slots"` // its own limit
	Shared     bool     `json:"shared"`
	Weight     int      `json:"weight"`
	Resource   string   `json:"resource"` // the pattern
}

// Item is one key in the response of GET /v1/locks. A field that does not apply to the key is zero.
type Item struct {
	Key        string  `json:"key"`
	State      string  `json:"state"`
	Mode       string  `json:"mode"`
	Slots      int     `json:"slots"`
	SlotsUsed  int     `json:"slots_used"`
	Holders    int     `json:"holders"`
	Owner      string  `json:"owner"`
	Token      uint64  `json:"token"`
	HeldFor    float64 `json:"held_for"`
	Lease      float64 `json:"lease"`
	Waiters    int     `json:"waiters"`
	OldestWait float64 `json:"oldest_wait"`
	Finished   bool    `json:"finished"`
	ClientLost bool    `json:"client_lost"`
	Free       int     `json:"free"` // resources of a pool
	Disabled   int     `json:"disabled"`
}
