// Package membership judges nodes and their cluster. Conditions lists what can be wrong with a node,
// and the probes, the metrics, the health line, its warnings and CheckStop all follow from that list.
// A node and the CLI each supply the facts that they can observe.
package membership

import "slices"

// Cluster is the observed state of a cluster.
type Cluster struct {
	Nodes   []Node // the peer list
	Raft    bool
	Members []Member // according to the Raft log

	Observer       string // the node whose view this is
	ReportedActive string // the active node according to Observer, even if it is not Active here

	RefusedUnlisted int // how many nodes Observer refuses that are missing from its peer list
}

// Node is an entry of the peer list.
type Node struct {
	Report
	Name     string
	Alive    bool
	Running  bool // it responds or some node reaches it, even if it is not Alive for the active node
	Silent   bool // the CLI has asked it, and got no response
	Stopping bool
	Stopped  bool // it is not Alive, and had announced a graceful shutdown
	Active   bool
	InSync   bool
	SlowDisk bool
	Refused  bool   // it and the observer refuse each other
	Trouble  string // its own report; completes "it is active, but" or "it does not serve while"

	// Other nodes, as far as is known.
	CutOff          []string // those that it cannot reach
	Refusing        []string // those that it refuses, or that refuse it
	SecretRetiredOn []string // those that no longer accept its cluster secret
	AuthDiffersFrom []string // those that admit other clients

	NativePortError    string // why the CLI cannot connect to its native port
	HTTPPortError      string // the same for its advertised URLs
	CertificateWarning string
}

// Member is a Raft member. A member belongs to one data directory, so it can be dead while a node
// of its name is alive, and a name appears twice while that node replaces it.
type Member struct {
	Name  string `json:"name"`
	Voter bool   `json:"voter"`
	Alive bool   `json:"alive"`
}

// Status is a node's part in the Raft quorum.
type Status string

const (
	Voter     Status = "voter"
	Learner   Status = "learner"
	NonMember Status = "none" // it has not joined yet, or was removed
)

// StatusOf returns the status of the named node, or "" in priority mode.
func (c *Cluster) StatusOf(name string) Status {
	if !c.Raft {
		return ""
	}
	alive := c.node(name).Alive
	i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Name == name && (m.Alive || !alive) })
	switch {
	case i < 0:
		return NonMember
	case c.Members[i].Voter:
		return Voter
	}
	return Learner
}

// Unlisted returns the names of the members that are missing from the peer list.
func (c *Cluster) Unlisted() (names []string) {
	for _, m := range c.Members {
		if m.Name != "" && c.node(m.Name).Name == "" && !slices.Contains(names, m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

// node returns the named node, or the zero Node.
func (c *Cluster) node(name string) Node {
	if i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.Name == name }); i >= 0 {
		return c.Nodes[i]
	}
	return Node{}
}
