package membership

import (
	"fmt"
	"slices"
)

// Check is a set of questions about a node. A node passes one unless it has a condition that fails it.
type Check uint8

const (
	Live     Check = 1 << iota // a restart would not help
	Serving                    // it grants locks now; only the active node passes
	Ready                      // it should get clients, and a rollout may continue
	Takeover                   // the cluster can rely on it when another node stops
	Healthy                    // it needs no repair
	Restart                    // it would start again
)

// Condition is something that can be wrong with a node.
type Condition struct {
	Name    string
	Fails   Check
	Warning bool   // it fails no check, because it may be intended or misjudged, but operators are told
	Advice  string // what the operator should do

	Quiet bool // status lists no problem for it, though the health line may state it

	Metric, Help string // the gauge that is 1 while the node itself has it; empty if there is none

	// describe returns what follows the node's name in a sentence, or "" if the condition does not hold.
	describe func(*Cluster, Node) string
	plural   string // replaces that for several nodes, if set

	// implied reports whether the health line has the cause already. By default it has for a node that is down.
	implied func(Node, State) bool
}

// Conditions lists everything that can be wrong with a node. The first that holds is the best
// explanation of a failed check.
var Conditions = []*Condition{
	Unreachable, Refused, Silent, Stopping, NoQuorum, Ineligible, Frozen, BesideRefused, InMinority, JournalFailing, Full,
	DiskLimit, FullDisk, SlowDisk, SlowJournal, NotVoter, OutOfSync, CutOff, WrongAddress, RetiredSecret, ReloadFailed, RestartNeeded,
	AuthDiffers, NativePortClosed, HTTPPortClosed, BadCertificate,
}

var (
	Unreachable = &Condition{
		Name: "unreachable", Fails: Live | Serving | Ready | Takeover | Healthy,
		Advice:   "start it, or repair the network",
		describe: func(_ *Cluster, n Node) string { return when(!n.Alive, "is down") },
	}
	Refused = &Condition{
		Name: "refused", Fails: Takeover | Healthy, implied: always,
		Advice:   "fix or stop it first",
		describe: func(_ *Cluster, n Node) string { return when(n.Refused, "is refused by another node") },
	}
	// Silent leaves the cluster healthy, because the node's peers reach it.
	Silent = &Condition{
		Name: "silent", Fails: Takeover,
		Advice:   "run the command where it reaches every node",
		describe: func(_ *Cluster, n Node) string { return when(n.Silent, "does not respond to this command") },
	}
	// Stopping leaves the cluster healthy, because there is nothing to repair.
	Stopping = &Condition{
		Name: "stopping", Fails: Ready | Takeover,
		Advice:   "wait until it is back",
		describe: func(_ *Cluster, n Node) string { return when(n.Stopping, "is stopping") },
	}
	NoQuorum = &Condition{
		Name: "no quorum", Fails: Serving | Ready | Takeover | Healthy, implied: always, Quiet: true,
		Advice: "start the missing voters, or repair the network",
		describe: func(c *Cluster, n Node) string {
			return when(n.Name == c.Observer && c.lacksQuorum(), "has no quorum")
		},
	}
	Ineligible = &Condition{
		Name: "ineligible", Fails: Serving | Ready | Takeover | Healthy,
		Advice: "fix the cause that it names",
		describe: func(_ *Cluster, n Node) string {
			return when(!n.Active && n.Trouble != "", "does not serve while "+n.Trouble)
		},
		implied: func(n Node, s State) bool { return !n.Alive || s == NoService },
	}
	Frozen = &Condition{
		Name: "frozen", Fails: Serving | Ready | Takeover | Healthy,
		Advice: "wait, or start the node that it names if that is down",
		describe: func(_ *Cluster, n Node) string {
			return when(n.Active && n.WaitingFor != "", "holds all requests back while it waits for "+n.WaitingFor)
		},
		implied: func(_ Node, s State) bool { return s == NoService },
	}
	BesideRefused = &Condition{
		Name: "beside a refused node", Fails: Healthy, implied: always,
		Advice: "give all nodes the same settings",
		describe: func(_ *Cluster, n Node) string {
			return when(n.Active && n.Trouble != "", "is active, but "+n.Trouble)
		},
	}
	// InMinority keeps a misconfigured node unready even if it has become active, so that a bad
	// rollout stops.
	InMinority = &Condition{
		Name: "in the minority", Fails: Ready | Healthy, implied: always, Quiet: true,
		Advice: "check its own settings first",
		describe: func(c *Cluster, n Node) string {
			// In Raft mode, most refusals are no Trouble, because they cause no split brain.
			refusals := n.Trouble != "" || (c.Raft && slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Refused }))
			return when(n.Active && refusals && !c.hasMajorityInSync(), "is active without a majority")
		},
	}
	// JournalFailing leaves it to the node whether it serves. Even one that does cannot be relied on,
	// because its restart would bring back an old state.
	JournalFailing = &Condition{
		Name: "journal failing", Fails: Takeover | Healthy,
		Advice:   "free space or repair the disk; the node's log has the error",
		describe: func(_ *Cluster, n Node) string { return when(n.JournalFailing, "can't write its journal") },
		plural:   "can't write their journals",
		implied:  func(n Node, _ State) bool { return !n.Active && n.Trouble != "" }, // which quotes the error
		Metric:   "journal_failing", Help: "1 while the journal cannot be written or a write is stalled, else 0.",
	}
	// Full leaves the node serving and ready, because clients must still extend and release.
	Full = &Condition{
		Name: "full", Fails: Healthy,
		Advice: "release locks, or raise the limit on every node",
		describe: func(_ *Cluster, n Node) string {
			return when(n.Active && n.KeyLimit != "", "refuses new keys at the limit of "+n.KeyLimit)
		},
	}
	// DiskLimit is Full for the limit that follows the free space.
	DiskLimit = &Condition{
		Name: "disk limit", Fails: Healthy,
		Advice: "release locks, or free or add space on that disk",
		describe: func(_ *Cluster, n Node) string {
			return when(n.Active && n.FullDisk != "", "refuses new keys and waiters, because the disk of "+n.FullDisk+" has no room for more locks")
		},
	}
	// FullDisk does not fail Takeover, because the node would still extend and release.
	FullDisk = &Condition{
		Name: "full disk", Fails: Healthy,
		Advice: "free or add space on the disk of its data directory",
		describe: func(_ *Cluster, n Node) string {
			return when(!n.Active && n.FullDisk != "", "has no room for more locks on its disk")
		},
		plural: "have no room for more locks on their disks",
	}
	// SlowDisk fails Takeover because every response would wait for that disk. It often recovers by itself.
	SlowDisk = &Condition{
		Name: "slow disk", Fails: Takeover | Healthy, Quiet: true,
		Advice:   "use a faster disk if it lasts",
		describe: func(c *Cluster, n Node) string { return when(c.Raft && n.SlowDisk, "has a slow disk") },
		plural:   "have slow disks",
	}
	// SlowJournal is SlowDisk outside Raft mode, where such a node serves if no better one does.
	SlowJournal = &Condition{
		Name: "slow journal", Fails: Healthy, Quiet: true,
		Advice:   SlowDisk.Advice,
		describe: func(c *Cluster, n Node) string { return when(!c.Raft && n.SlowDisk, "has a slow disk") },
		plural:   SlowDisk.plural,
	}
	NotVoter = &Condition{
		Name: "not a voter", Fails: Takeover | Healthy,
		Advice: "wait until it has joined, or stop it if it was removed",
		describe: func(c *Cluster, n Node) string {
			status := c.StatusOf(n.Name)
			return when(status == Learner, "is a learner") + when(status == NonMember, "is not a member")
		},
		implied: func(n Node, s State) bool { return !n.Alive || s == NoService || n.Trouble != "" || !n.InSync },
	}
	OutOfSync = &Condition{
		Name: "out of sync", Fails: Ready | Takeover | Healthy,
		Advice:   "wait, and read its log if it lasts",
		describe: func(_ *Cluster, n Node) string { return when(!n.InSync, "is not in sync") },
		implied:  func(n Node, s State) bool { return !n.Alive || s == NoService || n.Active || n.Trouble != "" },
	}
	// CutOff does not fail Takeover, because that depends on which node stops: see CheckStop.
	CutOff = &Condition{
		Name: "cut off", Fails: Healthy,
		Advice: "check HOLDFAST_PEERS on both nodes and the network between them, or the next failover can fail",
		describe: func(c *Cluster, n Node) string {
			alive := slices.DeleteFunc(slices.Clone(n.CutOff), func(name string) bool { return !c.node(name).Alive })
			return withNames("cannot reach %s", alive)
		},
	}
	WrongAddress = &Condition{
		Name: "wrong address", Fails: Healthy,
		Advice: "correct that address or open the firewall, or the two are linked only while the other node can connect",
		describe: func(c *Cluster, n Node) string {
			running := slices.DeleteFunc(slices.Clone(n.WrongAddresses), func(name string) bool { return !c.node(name).Alive || c.node(name).Stopping })
			return withNames("has an address for %s in HOLDFAST_PEERS that does not work", running)
		},
	}
	RetiredSecret = &Condition{
		Name: "retired secret", Fails: Healthy,
		Advice: "give it the current secret, or switch over to another node and stop it",
		describe: func(_ *Cluster, n Node) string {
			return withNames("uses a cluster secret that is retired on %s", n.SecretRetiredOn)
		},
		implied: func(Node, State) bool { return false }, // it may be why the node is not Alive
	}
	ReloadFailed = &Condition{
		Name: "reload failed", Fails: Healthy | Restart,
		Advice: "fix the file that its log names, or the setting if that file has moved, and run systemctl reload holdfastd; until then a revoked auth token may still work",
		describe: func(_ *Cluster, n Node) string {
			return when(n.ReloadFailed, "has failed to reload, and would not start again")
		},
		plural: "have failed to reload, and would not start again",
		Metric: "reload_failed", Help: "1 from a failed reload until one succeeds, else 0.",
	}
	// RestartNeeded does not fail Restart, because that is its repair.
	RestartNeeded = &Condition{
		Name: "restart needed", Fails: Healthy,
		Advice: "check its settings with holdfastd --check-config, and restart it; until then a revoked auth token may still work",
		describe: func(_ *Cluster, n Node) string {
			return when(n.RestartNeeded, "needs a restart to apply its changed credentials")
		},
		plural: "need a restart to apply their changed credentials",
		Metric: "restart_needed", Help: "1 while changed credentials that a reload could not apply wait for a restart, else 0.",
	}
	// AuthDiffers is a warning because every rotation passes through it.
	AuthDiffers = &Condition{
		Name: "auth differs", Warning: true,
		Advice: "give all nodes the same ones, or a failover changes who may connect",
		describe: func(_ *Cluster, n Node) string {
			return withNames("its auth tokens or access settings differ from those of %s", n.AuthDiffersFrom)
		},
		Metric: "auth_differs", Help: "1 while a peer is known to have other auth tokens or access settings, else 0.",
	}
	// NativePortClosed is a warning because the cause may be the observer's own network.
	NativePortClosed = &Condition{
		Name: "native port closed", Warning: true,
		Advice: "check HOLDFAST_ADVERTISE_NATIVE and the firewall, or a failover can strand native clients",
		describe: func(_ *Cluster, n Node) string {
			return when(n.NativePortError != "", "its native port is unreachable from this machine ("+n.NativePortError+")")
		},
	}
	// HTTPPortClosed is a warning for the same reason.
	HTTPPortClosed = &Condition{
		Name: "HTTP port closed", Warning: true,
		Advice: "check HOLDFAST_ADVERTISE_HTTP and the firewall, or a failover can strand HTTP clients",
		describe: func(_ *Cluster, n Node) string {
			return when(n.HTTPPortError != "", "its HTTP port is unreachable from this machine ("+n.HTTPPortError+")")
		},
	}
	// BadCertificate is a warning because peers may have other CA files.
	BadCertificate = &Condition{
		Name: "bad certificate", Warning: true,
		Advice:   "fix that before you restart a node",
		describe: func(_ *Cluster, n Node) string { return n.CertificateWarning },
	}
)

func always(Node, State) bool { return true }

// when returns text if holds is set, and otherwise "".
func when(holds bool, text string) string {
	if holds {
		return text
	}
	return ""
}

// withNames formats a list of names, and returns "" for an empty one.
func withNames(format string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf(format, list(names))
}

// lacksQuorum reports whether the observer reaches no majority of the voters, and knows of no other
// node that does.
func (c *Cluster) lacksQuorum() bool {
	live, voters := c.countVoters()
	return voters > 0 && live <= voters/2 && (c.ReportedActive == "" || c.ReportedActive == c.Observer)
}

// hasMajorityInSync reports whether the active node and its standbys in sync are a majority. They must
// also outnumber the refused nodes that it does not list, because its list may be what is wrong.
func (c *Cluster) hasMajorityInSync() bool {
	inSync, size := len(c.names(func(n Node) bool { return n.Alive && n.InSync })), len(c.Nodes)
	if c.Raft {
		_, size = c.countVoters()
	}
	return inSync > size/2 && inSync > c.RefusedUnlisted
}
