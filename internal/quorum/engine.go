package quorum

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/replica"
)

// MinVoters is the size of the smallest cluster.
const MinVoters = 3

// ClockStart is where the clock of a node without a log begins. Entries older
// than the node then have a positive timestamp for as long as any lease can last.
const ClockStart = replica.Time(1200 * time.Hour)

// Config is what an engine needs beyond replica.Config.
type Config struct {
	Stored Stored // what the disk holds

	// Save starts a write. It must neither block nor call the engine.
	Save func(*Persist)

	// Journal is the position of the priority-mode journal that State.Import
	// reads; zero if there is none.
	Journal replica.Position

	// WasMember is set if this node has had a log. If that is gone, leases from it may still run,
	// so the node joins only a cluster that has a log.
	WasMember bool

	// CheckpointBytes is the minimum growth of the log between two checkpoints, if the disks have room. 0 = 16 MiB.
	CheckpointBytes int

	// BatchBytes is the size of unproposed events at which requests wait. 0 = 1 MiB.
	BatchBytes int
}

// Engine runs one member of a Raft cluster. It is not safe for concurrent use.
type Engine struct {
	// Immutable after construction.
	cfg     Config
	nodeCfg replica.Config
	state   replica.State
	mesh    *replica.Mesh
	rand    *rand.Rand

	// The current step.
	now     replica.Time
	actions *replica.Actions

	id          Identity      // zero until one is chosen
	raft        *raft.RawNode // nil until id is durable
	softState   raft.SoftState
	log         *raft.MemoryStorage // includes entries that are not fsynced yet
	hardState   *pb.HardState
	commitIndex uint64 // the last entry that is both committed and on this node's disk
	nextTickAt  replica.Time

	stopDeadline replica.Time // deadline of a graceful shutdown; 0 = none was requested
	exited       bool

	// State of the engine's parts, each defined in its own file.
	peers      peerSet
	disk       diskState
	diskMeter  replica.DiskMeter
	table      tableProgress
	epoch      epochState
	election   electionState
	checkpoint checkpoint
	members    members
	transfer   leaderTransfer
}

// New returns an engine at time now, which must continue the clock of the stored entries.
func New(node replica.Config, cfg Config, state replica.State, now replica.Time) (*Engine, error) {
	if len(node.Names) < MinVoters {
		return nil, fmt.Errorf("peer list: Raft mode needs at least %d nodes, got %d", MinVoters, len(node.Names))
	}
	mesh, err := replica.NewMesh(node, now)
	if err != nil {
		return nil, err
	}
	stored := cfg.Stored
	cfg.Stored = Stored{} // compaction must be able to free the entries
	cfg.CheckpointBytes = cmp.Or(cfg.CheckpointBytes, 16<<20)
	cfg.BatchBytes = cmp.Or(cfg.BatchBytes, 1<<20)
	e := &Engine{
		cfg: cfg, nodeCfg: node, state: state, mesh: mesh, now: now,
		rand:  rand.New(rand.NewPCG(uint64(node.Incarnation), 0)),
		log:   raft.NewMemoryStorage(),
		peers: peerSet{byRank: make([]peer, len(node.Names))},

		diskMeter: replica.NewDiskMeter(node.FailureTimeout, 0),
	}
	if stored.Identity != (Identity{}) {
		e.setIdentity(stored.Identity)
		e.startRaft(stored)
	}
	return e, nil
}

// Step handles one input and appends to act what the node has to do.
func (e *Engine) Step(now replica.Time, in replica.Input, act *replica.Actions) {
	if e.exited {
		return
	}
	e.now, e.actions = max(e.now, now), act
	if e.mesh.Begin(e.now, act) {
		e.trackLinks()
	}
	switch in := in.(type) {
	case replica.Events:
		e.queueEvents(in.Run, in.Count, in.Highest)
		return
	case replica.Pull:
		e.handlePull(in)
		return
	case replica.Tick:
	case replica.Activated:
		e.beginEpoch(in)
	case replica.StopRequested:
		e.stopDeadline = cmp.Or(e.stopDeadline, e.now.Add(3*e.transferTimeout()))
		e.epoch.positionAtStop = e.epoch.position
	case replica.SwitchoverRequested:
		e.startTransfer(in.To, cmp.Or(in.Why, replica.WhyOperator))
	case Persisted:
		e.handlePersisted(in.Err)
	case replica.RemoveMember:
		e.epoch.memberToRemove = in.Name
	default:
		from, body := e.mesh.HandleInput(in)
		e.trackLinks()
		if from != replica.Nobody {
			e.handlePeerMessage(from, body)
		}
	}
	for _, rule := range stepRules {
		if !e.exited {
			rule(e)
		}
	}
}

// stepRules run after every input. Each looks at the whole state, so none depends on the order of
// inputs. resumeService is last because the node answers its actions with further steps.
var stepRules = [...]func(*Engine){
	(*Engine).bootstrap,
	(*Engine).tick,
	(*Engine).checkDiskHealth,
	(*Engine).probeDisk,
	(*Engine).drainRaft,
	(*Engine).driveElection,
	(*Engine).advanceTable,
	(*Engine).releaseCommitted,
	(*Engine).importState,
	(*Engine).propose,
	(*Engine).driveTransfer,
	(*Engine).drainRaft,
	(*Engine).markReplacedPeers,
	(*Engine).announce,
	(*Engine).redirectClients,
	(*Engine).resumeService,
}

// Next returns when the engine needs a Tick at the latest.
func (e *Engine) Next() replica.Time {
	switch {
	case e.exited:
		return 1<<63 - 1
	case e.table.applied < e.commitIndex:
		return e.now
	case len(e.epoch.unproposedEvents) > 0 && !e.batchDue():
		return min(e.nextTickAt, e.epoch.eventsDueAt)
	case e.mayCampaign():
		return min(e.nextTickAt, e.campaignDueAt())
	}
	return e.nextTickAt
}

func (e *Engine) emit(a replica.Action) { e.actions.List = append(e.actions.List, a) }

// fail stops the node because it cannot continue safely.
func (e *Engine) fail(format string, args ...any) {
	err := fmt.Errorf(format, args...)
	e.exit(replica.Exit{Fault: true, Why: err.Error(), Err: err})
}

func (e *Engine) exit(how replica.Exit) {
	if e.epoch.active {
		e.endEpoch(replica.WhyFailed)
	}
	e.stopDeadline = e.now
	e.announce()
	e.exited = true
	to, _ := e.RedirectTarget()
	e.emit(replica.Moved{To: to})
	e.emit(how)
}
