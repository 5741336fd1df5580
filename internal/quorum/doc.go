// Package quorum is the engine of Raft mode. Like replica.Machine it is a pure
// state machine that knows nothing of locks: inputs and the time go in, actions
// come out. Consensus is go.etcd.io/raft; links and liveness are replica.Mesh.
//
// # The leader decides, Raft replicates the events
//
// The leader's table runs ahead of the log. A few entries are in flight (propose.go),
// and the events decided meanwhile form the next. Replies wait at the node's gate until
// that entry commits, which may be before it is on the leader's own disk. Events that nothing
// waits for, such as a new waiter on a native connection, linger for a few commit times first.
//
// A batch cannot be split, because its checksum is known only at its end. The node therefore limits
// what one step decides: it paces expiry, and limits sweeps and checkpoint chunks. All holders and
// waiters of one key can still change in one step.
//
// Replicating commands instead would put sessions, timers and limits into the log,
// and every version would have to decide alike.
//
// # Snapshots are checkpoints in the log
//
// When the log has grown enough, the leader adds chunks of its table to its
// entries. A node with a whole table skips them. Once the last chunk commits, the
// log before the first is dropped, so the log always begins with a checkpoint and
// Raft's snapshot holds only index, term and membership. A restarted, lagging or
// deposed node rebuilds its table in one way: it replays the log.
//
// # Safety rules
//
// The simulation in internal/test/sim catches a seeded fault for each.
//
//  1. Every response, refusals included, waits for an entry proposed after its
//     decision to commit in the same epoch (Barrier, releaseCommitted).
//  2. So do reads and lock notices (the node's gate).
//  3. Votes and acknowledgements leave only after fsync. A disk error ends the
//     process (disk.go).
//  4. A leader activates only after applying its whole log (leader.go). It can win
//     an election before its own term is durable, and must not serve then.
//  5. An epoch ends with its term, and unproposed events end with it (leader.go).
//  6. A deposed leader with uncommitted events rebuilds its table (leader.go).
//  7. Only a complete, committed checkpoint truncates the log (checkpoint.go).
//  8. An unknown event, or a whole table that diverges, stops the node (replay.go).
//  9. An entry applies at its timestamp, which each receiver shifts to its own
//     clock, so that delay can only lengthen a lease (peers.go). Every lease in a
//     reply is also in the log, even that of a repeated acquire (package locks).
//  10. The grace after a failover extends a lease by at most 2 s (package locks).
//  11. An inherited bound grant lasts until its lease ends, unless its holder confirms the new epoch
//     (package locks).
//  12. An epoch's tokens start above the log's, the clock and the high-water marks
//     (leader.go).
//  13. A member ID is created with the log and lost with it (bootstrap.go). A node
//     that is told of a commit beyond its log exits (peers.go).
//  14. A node that has lost its log takes no part in founding a cluster (bootstrap.go).
//  15. A membership change is the only entry in flight (propose.go). A restart relies on
//     that (Stored.commitIndex), and so does the member list in a checkpoint.
//  16. A leader steps down when it applies its own removal (raft.go).
//  17. Only a node that every peer lists first founds a cluster (bootstrap.go). Afterwards no rule
//     depends on the order of the peer list, which may differ between nodes.
//
// # Versions
//
// Entries and peer messages begin with a format version. What the events may contain is
// decided by the cluster version, which is part of the table. The leader's node raises it
// once no member is a holdout (version.go). From then on the mesh refuses nodes that support
// less, so none is admitted, and rule 8 stops one whose log has the event already.
package quorum
