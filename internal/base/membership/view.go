package membership

import (
	"strings"
	"time"
)

// View is the response of GET /v1/cluster: one node's view of all nodes.
type View struct {
	Active            *Active         `json:"active"`          // nil if no active node is known
	FailbackSuspended bool            `json:"take_back_off"`   // failback is off after a manual switchover
	Trouble           string          `json:"trouble"`         // see Node.Trouble
	Nodes             []Peer          `json:"nodes"`           // in rank order
	Raft              *Raft           `json:"raft,omitempty"`  // nil in priority mode
	Version           *ClusterVersion `json:"cluster_version"` // nil from a release without cluster versions

	RoundTrip float64 `json:"round_trip,omitempty"` // seconds, to the most distant peer
}

// Peer is one node in a View.
type Peer struct {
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
	Lag       float64    `json:"lag"`   // seconds
	Since     *time.Time `json:"since"` // nil if unknown
	Reason    string     `json:"reason"`
	Refused   string     `json:"refused"`           // why the link is refused; empty if it is not
	Version   string     `json:"version,omitempty"` // empty if unknown
	Disk      string     `json:"disk,omitempty"`    // "ok" or "slow"; empty if unknown
	Facts
}

// Facts is what an observer knows to be wrong with a node.
type Facts struct {
	Report
	Stopped       bool     `json:"stopped,omitempty"`        // it is down, and had announced a graceful shutdown
	RetiredSecret bool     `json:"retired_secret,omitempty"` // its link used a secret that the observer no longer accepts
	AuthDiffers   bool     `json:"auth_differs,omitempty"`   // it admits other clients than the observer
	CutOff        []string `json:"cut_off,omitempty"`        // the third nodes that it lists but does not reach
}

// Report is what a node says is wrong with itself. Heartbeats carry it to the other nodes.
type Report struct {
	JournalFailing bool     `json:"journal_failing,omitempty"` // whether or not replies wait for the journal
	ReloadFailed   bool     `json:"reload_failed,omitempty"`   // it has refused the current contents of its files
	RestartNeeded  bool     `json:"restart_needed,omitempty"`  // a reload could not apply changed credentials; excludes ReloadFailed
	KeyLimit       string   `json:"key_limit,omitempty"`       // the setting whose limit leaves no room for a new key
	FullDisk       string   `json:"full_disk,omitempty"`       // the node whose disk has no room for more locks; a standby names only itself
	WrongAddresses []string `json:"wrong_addresses,omitempty"` // linked peers that it does not reach at their listed address
	WaitingFor     string   `json:"waiting_for,omitempty"`     // why it holds all requests back, although it is active
}

// ClusterVersion is the cluster version, and what keeps it from rising.
type ClusterVersion struct {
	InForce    int       `json:"in_force"`
	Latest     int       `json:"latest"`
	HeldBackBy []Holdout `json:"held_back_by"`
}

// DescribeHoldouts returns HeldBackBy as text.
func (v ClusterVersion) DescribeHoldouts() string {
	var parts []string
	for _, h := range v.HeldBackBy {
		parts = append(parts, h.Name+" "+h.Reason)
	}
	return strings.Join(parts, "; ")
}

// Holdout is a node that keeps the cluster version from rising.
type Holdout struct {
	Name   string `json:"name"`
	Reason string `json:"reason"` // completes a sentence that starts with Name
}

// Raft is the state of a Raft cluster.
type Raft struct {
	Term      uint64   `json:"term"`
	Voters    int      `json:"voters"`
	Reachable int      `json:"reachable"`
	Missing   int      `json:"missing"` // voters missing for a majority
	Members   []Member `json:"members"`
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
