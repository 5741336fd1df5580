package belief

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"holdfast/wire"
)

// installTapsLocked lets the ledger see the frames of a native connection. With old-nodes it also strips
// the features from responses.
func (w *world) installTapsLocked(c *conn) {
	if w.untapped {
		return
	}
	tickets, traffic := map[uint32]wire.Ticket{}, map[uint32]*keyTraffic{} // by request id
	c.tap = eachFrame(func(out []byte, data []byte) ([]byte, int) {
		var r wire.Request
		n, err := r.Decode(data)
		if err != nil || n == 0 {
			return out, 0
		}
		if r.Op != wire.OpPing && r.Op != wire.OpHello {
			w.logLocked("c%d > n%d %p: %v", c.out.from, c.out.to, c, r)
		}
		traffic[r.ID] = w.traffic[string(r.Key)]
		traffic[r.ID].recordRequest(&r)
		if slices.Contains(lockKeys, strings.TrimPrefix(string(r.Key), storedKey(""))) {
			if r.Op == wire.OpAcquire {
				tickets[r.ID] = r.Ticket
				w.recordAcquireLocked(r.Ticket)
			}
			// A plain extension that was answered must not be executed again.
			if r.Op == wire.OpAcquire || r.Op == wire.OpRelease && r.Token != 0 || r.Options&wire.OptionAtLeast != 0 {
				w.sentFrames = append(w.sentFrames, bytes.Clone(data[:n]))
			}
		}
		return append(out, data[:n]...), n
	})
	c.peer.tap = eachFrame(func(out []byte, data []byte) ([]byte, int) {
		var r wire.Reply
		n, err := r.Decode(data)
		if err != nil || n == 0 {
			return out, 0
		}
		if r.Op != wire.OpPing && r.Op != wire.OpHello {
			w.logLocked("c%d < n%d %p: %v", c.out.from, c.out.to, c, r)
		}
		traffic[r.ID].recordReply(c, &r)
		if r.Op == wire.OpAcquire && r.Status == wire.StatusGranted {
			w.grantRecordFor(r.Token).ticket = tickets[r.ID]
			w.maybeStrandGrantLocked(c.peer)
		}
		if !w.on("old-nodes") {
			return append(out, data[:n]...), n
		}
		r.Features, r.GraceMS = 0, 0
		return wire.AppendReply(out, &r), n
	})
}

// eachFrame returns a tap that passes on what next appends for each frame. next returns the length
// of the frame, or 0 if it is not complete yet.
func eachFrame(next func(out, data []byte) ([]byte, int)) func([]byte) []byte {
	var rest []byte
	return func(data []byte) (out []byte) {
		rest = append(rest, data...)
		for n := 1; n > 0 && len(rest) > 0; rest = rest[n:] {
			out, n = next(out, rest)
		}
		return out
	}
}

// maybeStrandGrantLocked occasionally closes the node's side of a connection right after a grant,
// which then reaches the client seconds later.
func (w *world) maybeStrandGrantLocked(end *conn) {
	if end.isLostLocked(2) {
		end.out.stalledUntil = time.Now().Add(w.clampToFaultPhase(w.netRand.durationUpTo(4 * sec)))
		time.AfterFunc(1, func() { end.Close() })
	}
}
