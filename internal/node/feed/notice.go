package feed

import (
	"time"

	"holdfast/internal/locks"
)

// Type is the kind of a Notice. The comment on each constant lists the fields that it sets.
type Type uint8

const (
	Role       Type = iota + 1 // this node's role has changed: Role, Text
	Switchover                 // a switchover started or failed: Node, Text
	Peer                       // a peer connected, disconnected or was refused: Node, Text
	Merge                      // a state was offered or merged: Node, Text
	SplitBrain                 // another node is also active: Node, Text
	Cluster                    // any other cluster event: Text
	Operator                   // an operator's action: Action, Who, From, Why, Result, and Key, Token or Node
	Expired                    // a lease expired: Key, Token, Owner
	Forced                     // a grant was ended by an operator: Key, Token, Owner
	Superseded                 // a grant lost a conflict in a merge: Key, Token, Owner
	Removed                    // an operator removed a waiter: Key, Owner
	Timeout                    // a wait ended without a grant: Key, Owner
	Deadlock                   // a new suspected deadlock: Key and Owner of one of its waits, Text
	Auth                       // a request or connection was denied: Who, From, Key, Text
	Limit                      // a limit was reached: Key or From, Text
	Pool                       // a pool's list has changed: Key, Action, Resource, Owner, Who, From, Why
	Grant                      // a watched key was granted: Key, Token, Owner, Weight
	Release                    // a watched key was released: Key, Token, and Text if the grant was withdrawn
	numTypes
)

var typeNames = [numTypes]string{
	Role: "role", Switchover: "handoff", Peer: "peer", Merge: "merge", SplitBrain: "two-actives",
	Cluster: "cluster", Operator: "operator", Expired: "expired", Forced: "forced",
	Superseded: "superseded", Removed: "removed", Timeout: "timeout", Auth: "auth",
	Deadlock: "deadlock", Limit: "limit", Pool: "pool", Grant: "grant", Release: "release",
}

func (t Type) String() string {
	if t == 0 || t >= numTypes {
		return "unknown"
	}
	return typeNames[t]
}

// Types returns all notice types.
func Types() []Type {
	all := make([]Type, 0, numTypes-1)
	for t := Role; t < numTypes; t++ {
		all = append(all, t)
	}
	return all
}

// TypeOf returns the type with the given name.
func TypeOf(name string) (t Type, known bool) {
	for t = Role; t < numTypes; t++ {
		if typeNames[t] == name {
			return t, true
		}
	}
	return 0, false
}

// Notice is one event in the feed. Its type determines which fields are set.
type Notice struct {
	Seq      uint64    // set by the feed; strictly increasing
	At       time.Time // set by the feed
	Type     Type
	Weight   uint16 // 0 for a grant of one slot
	Key      string
	Resource string // on a pool: a hold's resource, a wait's pattern, or the names of a change
	Token    locks.Token
	WaitID   uint64 // of a removed waiter: see history.WaitID
	Owner    string
	Node     string // the other node concerned
	Role     string
	Text     string // human-readable description
	Action   string // the action that was requested
	Who      string // the caller's identity; empty if auth is off
	From     string // network address
	Why      string // the reason that the operator gave
	Result   string // the outcome of the operator's action
	Skipped  uint64 // notices of this type that the rate limit dropped just before this one
}

// category groups the notice types that share a ring. Each category has its own, so that a burst of
// expiries does not evict the cluster events that explain it.
type category uint8

const (
	clusterCategory category = iota
	lockCategory
	trafficCategory
	numCategories
)

func (t Type) category() category {
	switch {
	case t <= Operator:
		return clusterCategory
	case t < Grant:
		return lockCategory
	}
	return trafficCategory
}

// ringSize is how many notices each category keeps. At the maximum rate, a subscriber has 4 s to
// read the traffic.
var ringSize = [numCategories]int{clusterCategory: 1024, lockCategory: 4096, trafficCategory: 4096}

const (
	// maxPerTypePerSecond limits the stored notices of one type. Cluster and operator notices are
	// not limited.
	maxPerTypePerSecond = 100

	// These limit grants and releases: per watched prefix, and in total.
	maxPerPrefixPerSecond = 200
	maxTrafficPerSecond   = 1000

	// maxTextBytes is where Clip truncates. It fits a denial that names four typical prefixes.
	maxTextBytes = 512

	// maxPrefixes limits the distinct watched prefixes, since each grant is compared with all of
	// them.
	maxPrefixes = 64
)

// rateBudget counts the notices stored in the current second, and those dropped.
type rateBudget struct {
	unixSecond int64
	used       int
	skipped    uint64
}

func (b *rateBudget) hasRoom(at time.Time, limit int) bool {
	if s := at.Unix(); s != b.unixSecond {
		b.unixSecond, b.used = s, 0
	}
	return b.used < limit
}
