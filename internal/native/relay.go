package native

import (
	"io"
	"time"
)

// relay passes the whole connection to the active node, if Config.DialActive opens a connection to
// it, and returns when either side has ended. Otherwise it returns stillOpen at once. The active
// node authenticates the client and answers everything, pings included.
func (c *conn) relay() closeReason {
	active := c.srv.cfg.DialActive(c.remoteAddr)
	if active == nil {
		return stillOpen
	}
	c.in.setDeadline(time.Time{}) // the active node waits for the hello
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		io.Copy(c.nc, active)
		c.interrupt(relayEnded)
	}()
	io.Copy(active, c.nc)
	active.Close()
	c.nc.SetWriteDeadline(pastDeadline)
	<-copied
	return relayEnded
}
