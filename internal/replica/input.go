package replica

import "time"

// Input is an occurrence that the owner feeds to Step. Byte slices are borrowed until Step returns.
//
// Activated, StateHash and SnapshotChunk are responses to actions. The owner feeds them while
// executing the action, before any other input.
type Input interface{ input() }

type (
	// Tick must be fed at least twice per heartbeat interval. A late tick indicates that the
	// process was paused.
	Tick struct{}

	// LinkUp reports a new connection on which both sides have proved the cluster secret.
	LinkUp struct {
		Link    LinkID
		Dialled bool // this node opened the connection
	}

	// LinkDown reports that either side has closed a connection.
	LinkDown struct{ Link LinkID }

	// DialFailed reports that a peer could not be reached.
	DialFailed struct {
		Peer     Rank
		Refused  bool   // connection refused at an address that has worked, which proves that the process is gone
		Rejected string // why the handshake was rejected (secret, clock, certificate, port or scheme); empty if it was not
	}

	// Received carries one encoded message from a peer.
	Received struct {
		Link LinkID
		Data []byte
	}

	// Pull requests the next bulk message for a link whose bulk lane is empty. It is fed after a
	// Wake, and again after each message that a Pull produced.
	Pull struct {
		Link LinkID
		Max  int // maximum bytes of events
	}

	// Events carries changes to the active node's state, as a run (see AppendEvent).
	Events struct {
		Run     []byte
		Count   int   // number of events in Run, which saves scanning each batch
		Highest Token // the highest token issued or seen
		Flush   bool  // without Config.Ack: replies wait for a ReleaseGate, which comes once the events are written to a link
	}

	// Flush is Events.Flush for the events so far. It is sent only to an active node in priority mode.
	Flush struct{}

	// Activated responds to BecomeActive and NewEpoch with the epoch's first token and the event
	// that records it.
	Activated struct {
		Epoch Epoch
		Run   []byte
	}

	// StateHash responds to HashState.
	StateHash struct {
		For  HashUse
		Hash uint64
	}

	// SnapshotChunk responds to TakeSnapshot.
	SnapshotChunk struct {
		Link LinkID
		Next uint64 // cursor of the next chunk; 0 after the last
		Run  []byte // the first chunk begins with an event that clears the state
	}

	// OfferMerged responds to MergeOffer, possibly later, after the merge's events have been fed.
	OfferMerged struct {
		Peer Rank
		ID   uint64
	}

	// StopRequested starts a graceful shutdown.
	StopRequested struct{}

	// SwitchoverRequested starts a switchover, for an operator or because clients cannot reach this
	// node.
	SwitchoverRequested struct {
		To  Rank // Nobody selects the best candidate
		Why Why  // WhyUnreachable, WhyDiskFull, or 0 for WhyOperator
	}

	// Journaled reports that the state up to Position is durable. It is fed only if replies
	// wait for the journal.
	Journaled struct{ Position Position }

	// DiskSampled reports the longest write to the journal that has ended since the last sample, or is
	// still in flight. If replies wait for the journal, it is fed before each Tick and Journaled.
	DiskSampled struct{ Took time.Duration }

	// JournalFailing reports whether journal writes are failing, so that the node cannot provide
	// the configured durability.
	JournalFailing struct{ Failing bool }

	// StepDownPrepared responds to PrepareStepDown.
	StepDownPrepared struct{}
)

func (Tick) input()                {}
func (LinkUp) input()              {}
func (LinkDown) input()            {}
func (DialFailed) input()          {}
func (Received) input()            {}
func (Pull) input()                {}
func (Flush) input()               {}
func (Events) input()              {}
func (Activated) input()           {}
func (StateHash) input()           {}
func (SnapshotChunk) input()       {}
func (OfferMerged) input()         {}
func (StopRequested) input()       {}
func (SwitchoverRequested) input() {}
func (Journaled) input()           {}
func (DiskSampled) input()         {}
func (JournalFailing) input()      {}
func (StepDownPrepared) input()    {}
