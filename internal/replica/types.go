package replica

import (
	"fmt"
	"math/bits"
	"time"
)

// Time is a reading of the process's monotonic clock, in nanoseconds from an arbitrary zero. The
// machine never reads a clock; the time is passed in with every input.
type Time int64

// Add returns t + d.
func (t Time) Add(d time.Duration) Time { return t + Time(d) }

// Sub returns t - u.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t - u) }

// Rank is a node's index in the peers list; 0 is the highest priority. In Raft mode, a node's rank
// may differ between two lists: see mesh_ranks.go.
type Rank int8

// MaxNodes is the maximum cluster size. A rank must fit in the low three bits of a token.
const MaxNodes = 8

// Nobody is the Rank that means no node.
const Nobody Rank = -1

// Token is a fencing token, 8·n + rank, issued by the owner. The machine only tracks the highest
// it has seen.
type Token uint64

// Epoch identifies a period in which one node is active, by the first token issued in it. 0 means
// none.
type Epoch uint64

// Seq numbers the events of an epoch consecutively from 1.
type Seq uint64

// Incarnation is a random non-zero ID that a process picks at startup, by which peers detect a
// restart.
type Incarnation uint64

// LinkID identifies one connection to a peer. IDs are never reused, and 0 means none.
type LinkID uint64

// Position identifies the last event that a state includes.
type Position struct {
	Epoch Epoch
	Seq   Seq
}

// Less reports whether p is before q.
func (p Position) Less(q Position) bool {
	return p.Epoch < q.Epoch || (p.Epoch == q.Epoch && p.Seq < q.Seq)
}

// IsZero reports whether p is the position of an empty state.
func (p Position) IsZero() bool { return p == Position{} }

func (p Position) String() string { return fmt.Sprintf("%d/%d", p.Epoch, p.Seq) }

// Role is a node's role in the cluster.
type Role uint8

const (
	Joining Role = iota + 1 // not yet in sync: its state is empty, partial or recovered from an earlier process, or it has stepped aside
	Standby                 // has a complete state
	Active                  // serves client requests
	numRoles
)

func (r Role) String() string {
	switch r {
	case Joining:
		return "joining"
	case Standby:
		return "standby"
	case Active:
		return "active"
	}
	return "unknown"
}

// rankSet is a bit set of ranks.
type rankSet uint8

func (s rankSet) has(r Rank) bool { return r >= 0 && s&(1<<r) != 0 }
func (s *rankSet) add(r Rank)     { *s |= 1 << r }
func (s *rankSet) remove(r Rank)  { *s &^= 1 << r }
func (s rankSet) isEmpty() bool   { return s == 0 }
func (s rankSet) highestPriority() Rank { // the lowest rank has the highest priority
	if s == 0 {
		return Nobody
	}
	return Rank(bits.TrailingZeros8(uint8(s)))
}
