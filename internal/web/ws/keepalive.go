package ws

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
)

// A ping waits behind the messages that the client has not read, and its pong behind the requests
// that the node has not read. So no single ping has a deadline. Instead any input counts as a sign
// of life, and pings are spread through the output, so that a slow reader keeps sending pongs.
//
// Pings are skipped while unread requests are piling up. The client's writes may be blocked then,
// and many libraries stop reading until they have written the pong. Each skipped ping gives the
// client more time, until it answers a later one. A client that has requested a bound lock gets none:
// it has to send pings anyway, and its lock must not outlive it by minutes.
const (
	heartbeatInterval  = 20 * time.Second // between "hb" pushes, each with a ping
	messagesPerPing    = 64
	maxSilentIntervals = 2  // for the next ping, and again for each skipped one
	maxCreditedPings   = 14 // skipped pings that count, for ten minutes in total
)

// pingSchedule decides which messages a ping follows. A ping's payload is the number of pings
// skipped before it.
type pingSchedule struct {
	mu                sync.Mutex // keeps a ping out of the middle of a message, and guards messagesSincePing
	messagesSincePing int

	skipped   atomic.Uint32
	confirmed atomic.Uint32 // the payload of the latest pong
	bound     atomic.Bool   // the client has requested a bound lock
}

func (p *pingSchedule) onPong(_ context.Context, payload []byte) {
	if len(payload) == 4 {
		p.confirmed.Store(binary.BigEndian.Uint32(payload))
	}
}

// silenceLimit returns the number of heartbeat intervals for which the client may send nothing.
func (p *pingSchedule) silenceLimit() uint32 {
	if p.bound.Load() {
		return maxSilentIntervals
	}
	return maxSilentIntervals * (1 + min(p.skipped.Load()-p.confirmed.Load(), maxCreditedPings))
}

// bufferMessage appends a message to the transport's buffer, and a ping if one is due. It encodes
// the ping itself, because the library's Ping would wait for the pong.
func (c *socket) bufferMessage(text []byte) error {
	p := &c.pings
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := c.ws.Write(context.Background(), websocket.MessageText, text); err != nil {
		return err
	}
	p.messagesSincePing++
	if p.messagesSincePing < messagesPerPing || c.closeReason.Load() != nil {
		return nil
	}
	p.messagesSincePing = 0
	if c.transport.moreInput.Load() {
		p.skipped.Add(1)
	} else {
		c.transport.buffer(binary.BigEndian.AppendUint32([]byte{pingFrameFirstByte, 4}, p.skipped.Load()))
	}
	return nil
}

// sendHeartbeat queues an "hb" push, and makes a ping due.
func (c *socket) sendHeartbeat() {
	c.pings.mu.Lock()
	c.pings.messagesSincePing = messagesPerPing
	c.pings.mu.Unlock()
	c.sendLocal(heartbeatPush{"hb"})
}

// keepAlive disconnects a client that sends nothing, not even pongs.
func (c *socket) keepAlive() {
	ticks := time.Tick(heartbeatInterval)
	c.transport.sawInput.Store(true) // the first interval has no ping
	for silent := uint32(0); silent < c.pings.silenceLimit(); {
		select {
		case <-ticks:
			c.reauthorize() // a session cookie may have expired
		case <-c.ctx.Done():
			return
		}
		if c.transport.sawInput.Swap(false) {
			silent = 0
		} else {
			silent++
			c.transport.moreInput.Store(false) // the last read happened to end with the input
		}
	}
	c.close(closePingTimeout)
}
