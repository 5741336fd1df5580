package node

import (
	"math"
	"time"

	"holdfast/internal/locks"
)

// MarkAhead returns a token above all that will be issued within d from now, assuming fewer than
// two million per second. The data directory stores it as the high-water mark, so that tokens keep
// rising across a restart.
func (n *Node) MarkAhead(d time.Duration) locks.Token {
	n.mu.Lock()
	defer n.mu.Unlock()
	ticks := uint64(d / tokenTick)
	byClock := n.cfg.Table.ClockAtZero + uint64(n.clock.now())/uint64(tokenTick) + ticks
	byCount := uint64(max(n.table.Stats().Highest, locks.Token(n.engine.Highest())))>>3 + ticks
	return locks.Token(max(byClock, byCount)+1) << 3
}

// markHeadroom is how far below the high-water mark tokens stop following the clock. It leaves room
// for the tokens that are issued until the next mark is stored.
const markHeadroom = 500 * time.Millisecond

// MarkStored reports the high-water mark that is now on disk, or 0 if none can be stored. After a
// process pause the clock may be past the mark, and tokens must not follow it until a new mark is
// stored, unless TokensMayPassMark.
func (n *Node) MarkStored(mark locks.Token) {
	upTo := locks.Token(math.MaxUint64)
	if mark > 0 && !n.TokensMayPassMark() {
		upTo = mark - locks.Token(markHeadroom/tokenTick)<<3
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.table.FollowClock(upTo)
}

// TokensMayPassMark reports whether tokens follow the clock past the stored high-water mark. They do
// on a node with peers in priority mode. Its predecessor may have issued tokens that it never saw, and
// only the clock puts its own above those.
func (n *Node) TokensMayPassMark() bool {
	return n.cluster != nil && !n.linearizable && len(n.cluster.Machine.Names) > 1
}

// TokenJumped returns a channel that signals when the highest known token has jumped, as on
// learning of another epoch. A new high-water mark should then be stored immediately.
func (n *Node) TokenJumped() <-chan struct{} { return n.tokenJumped }

// detectTokenJumpLocked signals TokenJumped if the highest token has risen by more than one second
// of the token clock, which is 16 million.
func (n *Node) detectTokenJumpLocked() {
	const minJump = locks.Token(time.Second/tokenTick) << 3
	highest := max(n.table.Stats().Highest, locks.Token(n.engine.Highest()))
	if highest > n.lastHighestToken+minJump {
		select {
		case n.tokenJumped <- struct{}{}:
		default: // a signal is already pending
		}
	}
	n.lastHighestToken = highest
}
