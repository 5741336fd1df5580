// Package replica implements leader election and replication for priority mode (Machine), and the
// peer mesh that Raft mode also uses (Mesh).
//
// Machine is a pure state machine. Its inputs are messages, link changes and the time; its outputs
// are messages and instructions to its owner, the node that holds the replicated state. It starts
// no goroutine, reads no clock and opens no socket, so tests can run whole clusters through
// thousands of crashes, pauses and partitions. It knows nothing about locks: an event is just bytes
// at a position in a stream. A "run" is a sequence of length-prefixed events.
//
// # Inputs and actions
//
// Step takes one input and appends the resulting actions to Actions, in order. The input first
// updates the machine's state; then evaluateRules runs every rule (the check methods) against that
// state. No rule depends on a particular input, so none can miss its trigger. A rule that has to
// wait returns, and runs again on the next input.
//
// The owner responds to BecomeActive, NewEpoch, PrepareStepDown, TakeSnapshot and HashState while
// executing them, before any other input except Events. Other actions may also cause nested inputs:
// Unfreeze runs the parked requests, which produce Events. The remaining actions are executed after that.
//
// # The peer protocol
//
// A link begins with a Hello from each side, which the other may Refuse. Both sides then send a
// Heartbeat every Config.Heartbeat, and immediately when its content changes. A heartbeat carries a
// nonce and echoes the peer's; a peer counts as alive only while it echoes. A heartbeat with Ask
// set is answered immediately, which also measures the round trip.
//
// A node that is not active sends the active node a Follow with its position. The response is one
// of:
//
//	Resume    the log reaches back to that position; Stream messages follow
//	Chunk     a snapshot: chunks interleaved with events, each chunk taken at
//	          its position in the stream; the first clears the follower's state
//	Diverged  the follower has events that the active node lacks; it must Offer
//	          its state, wait for Merged and Follow again
//	Lost      the request cannot be served now
//
// An active node that was replaced during a pause first offers only its outcomes. If its successor
// lacks some of its events, that responds with StateNeeded, and the whole state follows.
//
// Once in sync, the follower sends an Ack, and another for each Stream message. It may do so before
// applying the events, because nothing else runs in between. Stream messages with the same ID must
// be contiguous. Anything else is a gap, and the follower starts again with a new Follow. A Hash
// appears in the stream at the position where it was computed.
//
// A switchover is Prepare, Prepared, Activate. A higher-priority node requests one (a failback)
// with Failback. An election candidate that sees a newer state requests it with Fetch, and receives
// Stream messages, an Offer to adopt, or Diverged. If that takes too long, it reports the role
// Joining, which leaves the election to the other standbys.
//
// Chunk, Stream, Hash and OfferChunk use the bulk lane. All other messages use the control lane and
// may overtake them. Nothing is retransmitted: a link that loses a message is broken.
//
// # Positions and lineages
//
// A position is (epoch, seq). A lineage lists the epochs that a state descends from, and the last
// event it has of each. If one state's position is on another's lineage, the second contains the
// first and may replace it. Otherwise the first must be offered and merged. A merge adds the
// loser's epochs to the winner's lineage, effective from the seq at which the merge completed.
//
// # Files
//
//	Step, the rule list, freezing                          machine.go
//	Inputs, actions, settings                              input.go, action.go, config.go
//	Basic types and enumerations                           types.go, enums.go, lineage.go
//	The peer mesh, which Raft mode uses too                mesh.go, mesh_status.go
//	Its interface to the Raft engine                       mesh_raft.go, raft_types.go
//	Duplicate links, duplicate names, silent links         mesh_link.go
//	Refusals and ineligibility for promotion               mesh_refuse.go
//	Peer lists that differ                                 mesh_ranks.go
//	Heartbeats, liveness, which node is active             mesh_heartbeat.go
//	Round trips, and the time limits that follow them      mesh_roundtrip.go, timeouts.go
//	What heartbeats carry for operators                    mesh_notice.go
//	Failback damping and suspension                        mesh_damping.go
//	Links that use a retired secret                        mesh_retired.go
//	The cluster version and outdated peers                 mesh_version.go
//	The cluster's identity                                 mesh_identity.go
//	Clock skew                                             mesh_skew.go
//	Election rules 1 to 4, starting an epoch               election.go
//	Election rule 5: fetching a newer state                catchup.go
//	The wait for peers after a restart                     restart.go
//	Receiving the stream and snapshots                     follow.go
//	Sending the stream, snapshots and offered states       stream.go
//	Acknowledgements, the gate, trimming tombstones        gate.go
//	Lag, and which standbys count as in sync               lag.go
//	Slowing clients that outrun the links                  backpressure.go
//	Async replies that wait for a write to the link        flush.go
//	Switchover on the active node                          switchover.go
//	Switchover on the target                               switchover_target.go
//	What a graceful shutdown waits for                     shutdown.go
//	Failback                                               failback.go
//	Recovery after the process was paused                  pause.go
//	Split brain: which node steps down                     splitbrain.go
//	Offering the local state                               offer.go
//	Merging or adopting an offered state                   merge.go
//	Grants that a crash has left unanswered                unanswered.go
//	What a frozen node waits for                           freeze.go
//	Comparing state hashes                                 hash.go
//	Journal progress and failure                           journal.go
//	Leaving a slow disk; measuring it, as Raft mode does   slowdisk.go, diskmeter.go
//	The event log that all streams read                    log.go, pagedbuffer.go
//	Messages and their encoding                            message.go, fields.go, coder.go
//
// # The owner's responsibilities
//
// The owner merges states, keeps tombstones until TrimTombstones, manages leases and tokens, parks
// requests while frozen, and holds replies until ReleaseGate. It calls MayServe before deciding
// requests. If that fails because the last tick is too old, it feeds a Tick first.
package replica
