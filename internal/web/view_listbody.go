package web

import (
	"strconv"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/order"
	"holdfast/internal/web/reply"
)

// typicalListItemBytes is the size of an item with a short key and owner, rounded up.
const typicalListItemBytes = 288

// encodeList returns the body of GET /v1/locks. nextCursor is empty on the last page. A listing can
// have millions of keys, so it is encoded without reflection.
func (s *Server) encodeList(page *order.Page, rows *node.Rows, nextCursor string, showTokens bool) reply.Encoded {
	b := make([]byte, 0, (len(page.Rows)+1)*typicalListItemBytes)
	b = append(b, `{"items":[`...)
	for i := range page.Rows {
		if i > 0 {
			b = append(b, ',')
		}
		r := &page.Rows[i]
		holder, _ := s.node.HolderOf(r)
		b = appendListItem(b, r, holder.Liveness, rows.At, showTokens)
	}
	b = appendNumber(b, `],"total":`, uint64(page.Total))
	b = append(append(b, `,"next_cursor":`...), reply.JSON(reply.NullIfZero(nextCursor))...)
	b = append(append(b, `,"as_of":`...), reply.JSON(positionBody{rows.Epoch, rows.Seq})...)
	return append(b, '}')
}

// appendListItem appends one key. owner, token, held_for, lease, connected, finished and client_lost
// describe the holder with the lowest token.
func appendListItem(b []byte, r *locks.Row, holder locks.Liveness, now locks.Time, showToken bool) []byte {
	isHeld := r.Holders > 0
	b = appendString(b, `{"key":`, r.Key, true)
	b = appendString(b, `,"state":`, stateName(isHeld), true)
	b = appendString(b, `,"mode":`, r.Mode.String(), r.Mode != locks.ModeFree)
	b = appendNumber(b, `,"slots":`, r.Slots)
	b = appendNumber(b, `,"slots_used":`, r.Used)
	b = appendNumber(b, `,"holders":`, r.Holders)
	b = appendString(b, `,"owner":`, r.Owner, isHeld)
	if isHeld && showToken {
		b = appendNumber(b, `,"token":`, r.Token)
	} else {
		b = append(b, `,"token":null`...)
	}
	b = appendSeconds(b, `,"held_for":`, now.Sub(order.TruncateToMillis(r.HeldSince)), isHeld)
	b = appendSeconds(b, `,"lease":`, order.TruncateToMillis(r.LeaseEnds).Sub(now), isHeld)
	b = appendNumber(b, `,"waiters":`, r.Waiters)
	b = appendSeconds(b, `,"oldest_wait":`, now.Sub(order.TruncateToMillis(r.OldestWait)), r.Waiters > 0)
	if holder.Connection == locks.NoConnection {
		b = append(b, `,"connected":null`...)
	} else {
		b = strconv.AppendBool(append(b, `,"connected":`...), holder.Connection == locks.Connected)
	}
	b = strconv.AppendBool(append(b, `,"finished":`...), holder.Finished)
	if holder.ClientLost() {
		b = append(b, `,"client_lost":true`...)
	}
	if r.Mode == locks.ModePool {
		b = appendNumber(b, `,"free":`, r.Slots-r.Used-r.Disabled)
		b = appendNumber(b, `,"disabled":`, r.Disabled)
	}
	return append(b, '}')
}

func appendNumber[N ~uint16 | ~uint32 | ~uint64](b []byte, prefix string, n N) []byte {
	return strconv.AppendUint(append(b, prefix...), uint64(n), 10)
}

// appendString appends prefix, and then text if it is present or else null.
func appendString(b []byte, prefix, text string, isPresent bool) []byte {
	b = append(b, prefix...)
	if !isPresent {
		return append(b, "null"...)
	}
	return reply.AppendString(b, text)
}

// appendSeconds is appendString for a duration. A negative one counts as 0.
func appendSeconds(b []byte, prefix string, d time.Duration, isPresent bool) []byte {
	b = append(b, prefix...)
	if !isPresent {
		return append(b, "null"...)
	}
	return reply.Seconds(d).Append(b)
}
