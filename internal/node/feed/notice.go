package feed

import (
	"time"

	"holdfast/internal/locks"
)

// Type is what a Notice is about.
type Type uint8

const (
	Role       Type = iota + 1 // this node's role has changed: Role, Text
	Handoff                    // a hand-off has begun, or come to nothing: Node, Text
	Peer                       // a peer came, went or was refused: Node, Text
	Merge                      // a state was offered or merged: Node, Text
	TwoActives                 // another node is active too: Node, Text
	Cluster                    // anything else between the nodes: Text
	Operator                   // an operator did something: Action, Who, From, Why, Result, and Key, Token or Node
	Expired                    // a grant ended with its lease: Key, Token, Owner
	Forced                     // a grant was ended by an operator: Key, Token, Owner
	Superseded                 // a grant gave way in a merge: Key, Token, Owner
	Removed                    // a waiter was taken out by an operator: Key, Owner
	Timeout                    // a wait ended without a grant: Key, Owner
	Deadlock                   // a new suspected deadlock: Key and Owner of one of its waits, Text
	Auth                       // a request or connection was denied: Who, From, Key, Text
	Limit                      // something was refused for a limit: Key or From, Text
	Grant                      // Key, Token, Owner; only while somebody watches that key
	Release                    // Key, Token; the same. Text says it where the grant was withdrawn
	numTypes
)

var noticeNames = [numTypes]string{
	Role: "role", Handoff: "handoff", Peer: "peer", Merge: "merge", TwoActives: "two-actives",
	Cluster: "cluster", Operator: "operator", Expired: "expired", Forced: "forced",
	Superseded: "superseded", Removed: "removed", Timeout: "timeout", Auth: "auth",
	Deadlock: "deadlock", Limit: "limit", Grant: "grant", Release: "release",
}

func (t Type) String() string {
	if t == 0 || t >= numTypes {
		return "unknown"
	}
	return noticeNames[t]
}

// Types returns every type, for tables that must not forget one.
func Types() []Type {
	all := make([]Type, 0, numTypes-1)
	for t := Role; t < numTypes; t++ {
		all = append(all, t)
	}
	return all
}

// TypeOf returns the type of that name.
func TypeOf(name string) (t Type, known bool) {
	for t = Role; t < numTypes; t++ {
		if noticeNames[t] == name {
			return t, true
		}
	}
	return 0, false
}

// Notice is something that happened, for people who look. Which fields are set
// depends on the type; the zero value of a field says nothing.
type Notice struct {
	Seq     uint64    // set by the feed: goes up by at least one from notice to notice
	At      time.Time // set by the feed
	Type    Type
	Key     string
	Token   locks.Token
	Owner   string
	Node    string // the other node concerned
	Role    string
	Text    string // in words
	Action  string // of operators: what was asked for
	Who     string // of operators: the identity; "" while auth is off
	From    string // network address
	Why     string // of operators: the reason they gave
	Result  string // of operators: what became of it
	Skipped uint64 // this many of the same type, just before, were left out
}

// shelf is where notices of a type are kept: each shelf has room of its own, so
// that a storm of expiries does not push out what explains it.
type shelf uint8

const (
	ofCluster shelf = iota
	ofLocks
	ofTraffic
	numShelves
)

func (t Type) shelf() shelf {
	switch {
	case t <= Operator:
		return ofCluster
	case t < Grant:
		return ofLocks
	}
	return ofTraffic
}

// shelfSize is how many notices each shelf keeps; what comes then pushes out the
// oldest. At the most that may come in a second, a reader has 4 s for the traffic.
var shelfSize = [numShelves]int{ofCluster: 1024, ofLocks: 4096, ofTraffic: 4096}

const (
	// mostPerSecond bounds the notices of one type that are kept; operators'
	// and the cluster's are not bounded.
	mostPerSecond = 100

	// mostPerPrefix and mostTraffic bound grants and releases in the same way.
	mostPerPrefix = 200
	mostTraffic   = 1000

	// mostText bounds the bytes of an edge's words: a refusal names up to four
	// prefixes, and most are short.
	mostText = 512

	// mostPrefixes bounds the different prefixes that are watched at a time: each
	// grant is held against all of them.
	mostPrefixes = 64
)

// budget lets so many through in each second and counts the rest.
type budget struct {
	second  int64
	used    int
	skipped uint64
}

func (b *budget) room(at time.Time, limit int) bool {
	if s := at.Unix(); s != b.second {
		b.second, b.used = s, 0
	}
	return b.used < limit
}
