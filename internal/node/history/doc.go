// Package history remembers the holds and waits that have ended, within a memory limit,
// and writes selected ones to an audit log.
//
// The node collects endings in a Batch while it decides or applies events, and adds the
// batch to the Store once those events have committed. Records are packed into reused byte
// segments, so recording allocates nothing and gives the garbage collector nothing to scan.
// There is no index: a query scans copies of the segments, outside any lock.
//
// # Classes
//
// Each class of records has a share of the memory, and evicts only its own oldest records. The
// durations are those of the wait and the hold together.
//
//	Class      Records                            Share
//	long       released; 10 s or more             1/4
//	medium     released; 100 ms to 10 s           1/8
//	contended  released sooner, after a wait      1/8
//	short      released sooner, without a wait    1/8
//	abnormal   any other outcome; 10 s or more    1/8
//	abnormal   any other outcome; less than 10 s  1/8
//	ungranted  waits without a grant              1/8
//
// The API's kept_since says how far back each class reaches. Its time for long covers every hold of 10
// s or more, whatever its outcome.
//
// A record needs 42 bytes, plus its key, owner, address and identity, and 2 bytes for each slot number.
//
// # Gaps
//
// A node that rejoins copies the records that it lacks, and briefly needs memory for a second copy.
// Waiters without a ticket are not replicated, so a standby has no record of them. In priority mode a
// standby dates events by their arrival, so a hold that began while it lagged appears shorter. Hot keys
// are sums over the retained records and current waits, so under heavy contention they can be too low.
package history
