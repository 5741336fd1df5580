package httpapi

import (
	"net/url"
	"time"
)

// Cluster is the response of GET /v1/cluster: one node's view of all nodes.
type Cluster struct {
	Active            *Active  `json:"active"`        // nil if no active node is known
	FailbackSuspended bool     `json:"take_back_off"` // failback is off after a manual switchover
	Trouble           string   `json:"trouble"`       // the node's problem, if any; completes "it does not serve while" or "it is active, but"
	Nodes             []Member `json:"nodes"`         // in rank order
	Raft              *Raft    `json:"raft"`          // nil in priority mode

	Version *ClusterVersion `json:"cluster_version"`
}

// ClusterVersion is the cluster version, and what keeps it from rising.
type ClusterVersion struct {
	InForce    int       `json:"in_force"`
	Latest     int       `json:"latest"`
	HeldBackBy []Holdout `json:"held_back_by"`
}

// Holdout is a node that keeps the cluster version from rising.
type Holdout struct {
	Name   string `json:"name"`
	Reason string `json:"reason"` // completes a sentence that starts with Name
}

// Raft is the state of a Raft cluster.
type Raft struct {
	Term      uint64       `json:"term"`
	Voters    int          `json:"voters"`
	Reachable int          `json:"reachable"`
	Missing   int          `json:"missing"` // voters missing for a majority
	Members   []RaftMember `json:"members"`
}

// RaftMember is a voter or a learner.
type RaftMember struct {
	Name  string `json:"name"`
	Voter bool   `json:"voter"`
	Alive bool   `json:"alive"`
}

// Active identifies the active node.
type Active struct {
	Name      string    `json:"name"`
	Addresses Addresses `json:"addresses"`
}

// Addresses are where clients reach a node.
type Addresses struct {
	Native string   `json:"native"`
	HTTP   []string `json:"http"` // URLs
}

func (a *Addresses) baseURLs() (all []url.URL) {
	for _, text := range a.HTTP {
		if u, err := url.Parse(text); err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" {
			all = append(all, baseURL(u))
		}
	}
	return all
}

// HTTPEndpoints returns the host and port of each valid URL.
func (a *Addresses) HTTPEndpoints() (all []string) {
	for _, base := range a.baseURLs() {
		all = append(all, hostPort(&base))
	}
	return all
}

// Member is one node in a cluster view. Lag is in seconds.
type Member struct {
	Rank      int        `json:"rank"`
	Name      string     `json:"name"`
	Self      bool       `json:"self"`
	Alive     bool       `json:"alive"`
	Role      string     `json:"role"` // empty if unknown
	Addresses Addresses  `json:"addresses"`
	Epoch     uint64     `json:"epoch"`
	Seq       uint64     `json:"seq"`
	Synced    bool       `json:"synced"`
	Behind    uint64     `json:"behind"`
	Lag       float64    `json:"lag"`
	Since     *time.Time `json:"since"`
	Reason    string     `json:"reason"`
	Refused   string     `json:"refused"`
	Stopped   bool       `json:"stopped,omitempty"`

	RetiredSecret bool   `json:"retired_secret,omitempty"`
	Version       string `json:"version,omitempty"` // empty if unknown
	Disk          string `json:"disk,omitempty"`    // "ok" or "slow"; empty if unknown

	JournalFailing bool     `json:"journal_failing,omitempty"`
	AuthDiffers    bool     `json:"auth_differs,omitempty"` // from the node whose view this is
	CutOff         []string `json:"cut_off,omitempty"`      // the third nodes that a peer does not reach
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
}

// Item is one key in the response of GET /v1/locks. A nil field does not apply to the key.
type Item struct {
	Key        string   `json:"key"`
	State      string   `json:"state"`
	Mode       string   `json:"mode"`
	Slots      int      `json:"slots"`
	SlotsUsed  int      `json:"slots_used"`
	Holders    int      `json:"holders"`
	Owner      *string  `json:"owner"`
	Token      uint64   `json:"token"`
	HeldFor    *float64 `json:"held_for"`
	Lease      *float64 `json:"lease"`
	Waiters    int      `json:"waiters"`
	OldestWait *float64 `json:"oldest_wait"`
	Connected  *bool    `json:"connected"`
	Finished   bool     `json:"finished"`
	ClientLost bool     `json:"client_lost"`
}
