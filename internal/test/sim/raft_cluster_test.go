package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/raftnode"
	"holdfast/internal/quorum"
	"holdfast/internal/replica"
)

// raftCluster is a world whose nodes run in Raft mode.
type raftCluster struct {
	*world
	size         int        // nodes with a rank below this are in the peer list
	editedList   []*process // if set, it is the peer list instead, and size is its length
	raftConfig   quorum.Config
	disks        []*raftDisk
	oracle       oracle
	messages     messageChecker
	beingRemoved *process // a listed node whose removal was requested; nil if there is none
	clients      []*raftClient
	faultsEnded  bool // faults have ended, and clients start nothing new
	trace        []string

	silentlyQueued int // acquires that were queued without a response

	startedNodes []*node.Node // every node that has run, including those before a restart

	adjustNode []func(*process, *node.Config) // a scenario's changes to the settings of each node
}

// raftDisk is a simulated disk that loses unsynced writes when its process dies.
type raftDisk struct {
	stored         quorum.Stored
	writes         raftnode.Writes
	unsynced       *quorum.Persist
	clockOffset    locks.Time    // of the stored entries' clock from the world's clock
	maxSyncLatency time.Duration // maximum duration of a normal fsync
	minSyncLatency time.Duration
	stalledUntil   time.Duration // no write completes before this time
	full           bool
	joined         bool   // its node has been a voter in sync
	expectedError  string // substring of the error with which its node is expected to exit
	failed         bool   // its node has exited with an error

	wasMember bool // its node has had a Raft log, which may be lost

	importJournal   node.Replayer
	journalPosition replica.Position
}

// newRaftCluster returns size stopped nodes, and one more that may be added later.
func newRaftCluster(seed uint64, size int) *raftCluster {
	r := rand.New(rand.NewPCG(seed, 3))
	w := &world{
		rand: r, cfg: replica.DefaultConfig(), chunkSize: 1 + r.IntN(4), keepsTokenMark: true, log: func(string, ...any) {},
		cutPaths: map[[2]int]bool{}, pathChangedAt: map[[2]int]time.Duration{}, extraLatency: map[[2]int]time.Duration{},
	}
	newChecker(w)
	c := &raftCluster{world: w, size: size}
	w.mode, c.oracle = c, oracle{cluster: c, ticketByToken: map[locks.Token]locks.Ticket{}}
	w.onSend, c.messages.changeIndexByTerm = c.checkMessage, map[uint64]uint64{}
	w.cfg.FailbackDelay = c.randomDuration(3 * time.Second)
	longest := pickRandom(r, time.Millisecond, 5*time.Millisecond, 30*time.Millisecond)
	w.latency = func() time.Duration { return 100*time.Microsecond + c.randomDuration(longest) }
	c.raftConfig = quorum.Config{CheckpointBytes: pickRandom(r, 1<<10, 16<<10, 1<<20), BatchBytes: pickRandom(r, 100, 1<<20)}
	for i := range size + 1 {
		w.cfg.Names = append(w.cfg.Names, fmt.Sprintf("n%d", i))
		w.nodes = append(w.nodes, &process{world: w, rank: i})
		w.clockSkews = append(w.clockSkews, c.randomSkew())
		c.disks = append(c.disks, &raftDisk{maxSyncLatency: pickRandom(r, time.Millisecond, 10*time.Millisecond, 40*time.Millisecond)})
	}
	return c
}

func pickRandom[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (c *raftCluster) randomDuration(d time.Duration) time.Duration {
	return time.Duration(c.rand.Int64N(int64(d)))
}

func (c *raftCluster) randomSkew() time.Duration {
	return c.randomDuration(40*time.Minute) - 20*time.Minute
}

func (c *raftCluster) listedNodes() []*process {
	if c.editedList != nil {
		return c.editedList
	}
	return c.nodes[:c.size]
}

func (c *raftCluster) fail(format string, args ...any) {
	if c.checker.violation == "" {
		c.checker.violation = fmt.Sprintf("at %v: ", c.now) + fmt.Sprintf(format, args...)
	}
}

func (c *raftCluster) enableTrace() {
	c.checker.verbose = true
	c.log = func(format string, args ...any) {
		c.trace = append(c.trace, fmt.Sprintf("%9.4fs ", c.now.Seconds())+fmt.Sprintf(format, args...))
	}
}

func (c *raftCluster) configure(p *process, cfg *node.Config) {
	d := c.disks[p.rank]
	d.tearUnsyncedWrite(c.rand)
	if len(d.stored.Entries) == 0 {
		d.clockOffset = locks.Time(quorum.ClockStart) - locks.Time(c.now)
	}
	p.clockAtBoot = d.clockOffset.Add(c.now)
	raft := c.raftConfig
	raft.Stored, raft.Journal, raft.WasMember = d.stored, d.journalPosition, d.wasMember
	cfg.Cluster.Raft, d.writes = raftnode.New(raft)
	cfg.Cluster.Raft.Import = d.importJournal
	cfg.Cluster.Machine.Names = nil
	for _, listed := range c.listedNodes() {
		cfg.Cluster.Machine.Names = append(cfg.Cluster.Machine.Names, c.cfg.Names[listed.rank])
	}
	cfg.Table.ReattachGrace = time.Second
	cfg.HistoryBytes, cfg.AuditPrefixes = 8<<20, []string{""}
	for _, adjust := range c.adjustNode {
		adjust(p, cfg)
	}
}

// tearUnsyncedWrite keeps none, all or a prefix of the write that a crash interrupted.
func (d *raftDisk) tearUnsyncedWrite(r *rand.Rand) {
	write := d.unsynced
	d.unsynced = nil
	switch how := r.IntN(4); {
	case write == nil:
	case how == 0:
		d.stored.Add(write)
	case how == 1:
		torn := quorum.Persist{Identity: write.Identity, Entries: write.Entries[:r.IntN(len(write.Entries)+1)], State: d.stored.State}
		if torn.Snapshot = write.Snapshot; torn.Snapshot != nil {
			torn.State = &pb.HardState{Term: write.State.Term, Vote: write.State.Vote, Commit: torn.Snapshot.Index}
		}
		d.stored.Add(&torn)
	}
}

// lacksCommitOfChange reports whether a restart would undo a membership change until a leader
// commits it again. Until then, the majority is that of the earlier members.
func (d *raftDisk) lacksCommitOfChange() bool {
	return slices.ContainsFunc(d.stored.Entries, func(e *pb.Entry) bool {
		return e.GetType() == pb.EntryConfChange && e.GetIndex() > d.stored.State.GetCommit()
	})
}

var errDiskFull = errors.New("no space left on device")

func (c *raftCluster) afterStep(p *process) {
	d, boot := c.disks[p.rank], p.bootID
	if !slices.Contains(c.startedNodes, p.node) {
		c.startedNodes = append(c.startedNodes, p.node)
	}
	if role, _ := p.node.RoleAndEpoch(); role == node.Active || role == node.Standby {
		d.joined = true
	}
	c.checkMembersAreUpgraded(p)
	select {
	case err := <-p.node.Failed():
		p.logf("fails: %v", err)
		if d.failed = true; d.expectedError == "" || !strings.Contains(err.Error(), d.expectedError) {
			c.fail("n%d failed: %v", p.rank, err)
		}
	default:
	}
	if len(d.writes) == 0 {
		return
	}
	d.unsynced = <-d.writes
	c.after(max(c.randomDuration(d.maxSyncLatency), d.minSyncLatency, d.stalledUntil-c.now), func() {
		switch {
		case !p.isRunning(boot):
		case d.full:
			d.full, d.expectedError = false, errDiskFull.Error()
			p.deliverInput(quorum.Persisted{Err: errDiskFull})
		default:
			d.stored.Add(d.unsynced)
			d.unsynced = nil
			p.deliverInput(quorum.Persisted{})
		}
	})
}

func (c *raftCluster) checkMembersAreUpgraded(p *process) {
	if !p.node.Active().Here || p.table.Version() == 0 || !slices.ContainsFunc(c.listedNodes(), func(o *process) bool { return !o.release.everNew }) {
		return
	}
	for _, m := range p.node.Status().Quorum.Members {
		c.checker.checkMember(p, c.nodes[slices.Index(c.cfg.Names, m.Name)])
	}
}

// leader returns the active node of the latest epoch, or nil.
func (c *raftCluster) leader() (leader *process) {
	var latest locks.Token
	for _, p := range c.nodes {
		if !p.up {
			continue
		}
		if _, epoch := p.node.RoleAndEpoch(); p.node.Active().Here && epoch > latest {
			leader, latest = p, epoch
		}
	}
	return leader
}

func (c *raftCluster) startAll() {
	for _, p := range c.listedNodes() {
		p.startIfDown()
	}
}

func (c *raftCluster) isolate(p *process) {
	for other := range c.nodes {
		c.setCut(p.rank, other, true)
		c.setCut(other, p.rank, true)
	}
}

func (c *raftCluster) wipeDisk(p *process) {
	p.crash()
	p.tokenMark, c.disks[p.rank] = 0, &raftDisk{maxSyncLatency: c.disks[p.rank].maxSyncLatency}
}

// healthProblem returns "" if all listed nodes are voters, in sync and identical, and the clients
// are idle. Otherwise it describes the problem.
func (c *raftCluster) healthProblem() string {
	leader := c.leader()
	if leader == nil {
		return "no node is active"
	}
	for _, p := range c.listedNodes() {
		if !p.up {
			return fmt.Sprintf("n%d is down", p.rank)
		}
		st := p.node.Status()
		if !st.Synced || st.Quorum.Voters != c.size || len(st.Quorum.Members) != c.size || st.Quorum.Live != c.size ||
			st.ActiveName != c.cfg.Names[leader.rank] || p.table.Sum() != leader.table.Sum() {
			return fmt.Sprintf("n%d is not an in-sync voter with the leader's state: role %v, in sync: %v, follows %q, %+v", p.rank, st.Role, st.Synced, st.ActiveName, st.Quorum)
		}
		if p.table.Version() != locks.MaxVersion {
			return fmt.Sprintf("n%d is still at cluster version %d, although every node is upgraded", p.rank, p.table.Version())
		}
		if err := p.table.Check(); err != nil {
			c.fail("the lock table of n%d is inconsistent: %v", p.rank, err)
		}
		if got, want := describeKeys(p.table, p.now()), describeKeys(leader.table, leader.now()); got != want { // the sum omits the order of a queue
			return fmt.Sprintf("n%d has\n%s\nbut the leader has\n%s", p.rank, got, want)
		}
	}
	if i := slices.IndexFunc(c.clients, func(x *raftClient) bool { return x.busy }); i >= 0 {
		return fmt.Sprintf("client %d has not finished acquiring and releasing its lock", i)
	}
	return ""
}

// healAndRecover ends all faults, upgrades all nodes, and fails unless the cluster becomes healthy.
func (c *raftCluster) healAndRecover() {
	c.healAll()
	for p := c.firstOldNode(); p != nil; p = c.firstOldNode() {
		p.crash()
		p.release.old = false
	}
	reason := ""
	for range 240 {
		for _, p := range c.listedNodes() {
			if p.startIfDown(); p.paused {
				p.resume()
			}
		}
		c.removeUnlisted()
		c.readmitRemoved()
		c.run(250 * time.Millisecond)
		if reason = c.healthProblem(); reason == "" || c.checker.violation != "" {
			return
		}
	}
	c.fail("the cluster did not recover after the last fault: %s", reason)
}

func (c *raftCluster) removeUnlisted() {
	if leader := c.leader(); leader != nil {
		for _, p := range c.nodes {
			if !slices.Contains(c.listedNodes(), p) {
				leader.runRequest(func() { _ = leader.node.BeginRemoveMember(c.cfg.Names[p.rank]) }) // healAndRecover retries on errors
			}
		}
	}
}

// readmitRemoved does what an operator does for a listed node that was removed: it wipes its disk.
func (c *raftCluster) readmitRemoved() {
	p, leader := c.beingRemoved, c.leader()
	if p == nil || leader == nil {
		return
	}
	isNamed := func(m replica.Member) bool { return m.Name == c.cfg.Names[p.rank] }
	if !slices.ContainsFunc(leader.node.Status().Quorum.Members, isNamed) {
		c.wipeDisk(p)
		p.start()
		c.beingRemoved = nil
	}
}
