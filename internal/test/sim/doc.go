// Package sim is a deterministic simulation of whole clusters in one goroutine. It runs real nodes,
// with their tables, engines, logs and gates, on a virtual clock and network. Its clients use
// tickets and write to fenced resources, and faults.go injects faults. It checks these invariants:
//
//  1. No token is issued twice, each node's tokens rise, and an epoch's tokens exceed all that its
//     node has seen, even across restarts.
//  2. On one node, a key never has two exclusive holders.
//  3. Within a bounded time after the last fault, the highest-priority running node is active and
//     all others have the same state.
//  4. A switchover loses no grant and no waiter with a ticket. In ack mode, neither does a single
//     crash. In either mode, no crash loses what a live node knows of, however narrow the links
//     of the next node in the list are.
//  5. Each request gets exactly one reply, unless its connection closes.
//  6. No node stays frozen for longer than a fixed limit.
//  7. A grant whose release was acknowledged never returns.
//  8. A grant keeps its value, limit and slots on every node. The holders of a key have different
//     slots, and their weights exceed no holder's limit: on one node always, and among clients if nothing may be
//     lost. The end of a final extension counts as a release.
//  9. The cluster version rises once every member has been upgraded, and not before. Afterwards no
//     old node receives events.
//  10. One slow disk does not stall a cluster of three or more nodes.
//  11. If nothing may be lost: no resource of a pool has two holders or a falling token, none is granted
//     while it is disabled or removed, and no acknowledged change of the list is lost or undone.
//  12. At round trips of up to 400 ms, and behind narrow links with queues, a cluster forms and keeps
//     serving. It switches over, upgrades and fails over, and two nodes never serve at once.
//
// A run is a function of its seed. A failing run is shrunk by omitting faults while it still fails,
// and is then printed. Messages call the nodes n0, n1, … in order of priority, the clients c0, c1, …
// and the keys k0, k1, …. The ticket c1.7 is that of c1's seventh round. The faults in a trace are
// defined in injectFault.
//
// Raft mode runs in the same world (raft_*_test.go), with the real Raft library and disks that lose
// unsynced writes. Its oracle sees only the replies to clients, and checks for overlapping holders,
// lost grants, stale responses or reads, and falling tokens. Invariants 8, 9, 11 and 12 apply too.
package sim
