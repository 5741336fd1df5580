package native

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/node"
)

// Late answers are exempt from the output limit, but not from the limit on all buffers.
func TestUnreadAnswersShareOneLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const limit = 250 << 10
		f := start(t, inMemory, func(n *node.Config, _ *Config) { n.BufferBytes = limit })
		key := strings.Repeat("k", 1000)
		holder := f.greet("holder")
		holder.send(acquireOf(1, key))
		synctest.Wait()
		var listeners []func()
		for range 10 {
			c, listen := f.deaf("deaf")
			listeners = append(listeners, listen)
			for id := range uint32(100) {
				r := acquireOf(id+1, key)
				r.WaitMS = 10
				c.send(r)
			}
			time.Sleep(time.Second)
		}
		unread := func() (conns, bytes int) {
			synctest.Wait()
			f.eachConn(func(c *conn) { conns, bytes = conns+1, bytes+c.out.size })
			return conns, bytes
		}
		if conns, bytes := unread(); conns != 3 || bytes > limit {
			t.Errorf("%d connections have %d unread bytes", conns, bytes)
		}
		for _, listen := range listeners {
			listen()
		}
		synctest.Wait()
		f.node.NewBuffer("", func() {}).Set(limit)
		if conns, _ := unread(); conns != 3 {
			t.Errorf("%d connections are left of 3 that have read everything", conns)
		}
	})
}
