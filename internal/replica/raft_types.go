package replica

import (
	"errors"
	"time"
)

// Inputs and actions that only the Raft engine uses.

type (
	// RemoveMember is the input that asks the leader to remove a node.
	RemoveMember struct{ Name string }

	// Committed is the action that reports how long an entry took from proposal to commit.
	Committed struct{ Took time.Duration }

	// LogSynced is the action that reports how long a write to the log took, fsync included.
	LogSynced struct{ Took time.Duration }

	// EngineInput is embedded by inputs that only the engine knows.
	EngineInput struct{}
)

func (RemoveMember) input() {}
func (EngineInput) input()  {}
func (Committed) action()   {}
func (LogSynced) action()   {}

// ErrNoMember is returned when no member has the given name.
var ErrNoMember = errors.New("no such member")

// State is the replicated table. Its methods must not call the engine.
type State interface {
	// Apply applies events that were decided at the given time.
	Apply(at Time, events []byte) (misfits, unknown int)

	// Chunk returns part of a snapshot as events, borrowed until the next call. The
	// chunk at cursor 0 empties the table that applies it. next is 0 after the last.
	Chunk(now Time, cursor uint64) (events []byte, next uint64)

	// Sum returns a hash of the table.
	Sum() uint64

	// Version returns the table's cluster version.
	Version() ClusterVersion

	// Import replaces the table with the one that a new cluster starts from.
	Import() error
}

// Quorum describes the Raft cluster as this node sees it.
type Quorum struct {
	Term     uint64
	Voters   int      // 0 until this node has a log
	Live     int      // voters that this node reaches, itself included
	Members  []Member // sorted by name
	LogBytes int      // memory taken by the log
	Replays  uint64   // times the table was rebuilt from the log
	SlowDisk bool     // a write to this node's log is slow, or recently was
}

// Member is a member according to the log. A name appears twice while a node with
// a new disk replaces its predecessor.
type Member struct {
	Name  string
	Voter bool // otherwise a learner that is catching up
	Alive bool
	Disk  DiskHealth
}

// Needed returns the size of a majority.
func (q *Quorum) Needed() int { return q.Voters/2 + 1 }

// Missing returns how many more voters a majority needs.
func (q *Quorum) Missing() int { return max(q.Needed()-q.Live, 0) }
