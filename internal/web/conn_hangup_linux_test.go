package web

import (
	"io"
	"testing"
	"time"

	"holdfast/internal/locks"
)

// A waiter that disconnects never gets the lock, even if it sent extra bytes after its request,
// which make net/http stop watching the connection.
func TestPipelinedWaiterDisconnects(t *testing.T) {
	p := newTCPServer(t)
	key, replies := []byte("k"), make(replyChan, 20)
	holder := p.server.node.Open(locks.Origin{}, replies)
	defer holder.Close()
	for _, reset := range []bool{false, true} {
		holder.Do([]locks.Command{{Op: locks.OpAcquire, Flags: locks.Contended, Key: key}})
		held := replies.expect(t, locks.Granted)
		waiter := p.dial(postRequest("/v1/acquire?key=k&lease=3600"))
		replies.expect(t, locks.ContendedPush) // the request has been read and is queued
		if _, err := io.WriteString(waiter, "\r\n"); err != nil {
			t.Fatal(err)
		}
		if reset {
			waiter.SetLinger(0)
		}
		waiter.Close()
		holder.Do([]locks.Command{{Op: locks.OpRelease, Key: key, Token: held.Token}})
		<-p.handlerDone
		if v, _, _ := p.server.node.View(key, 1, 1); v.HoldersTotal != 0 {
			t.Errorf("reset %v: the key is held", reset)
		}
	}
}

// A forwarded waiter that disconnects never gets the lock, even if it sent extra bytes after its
// request.
func TestForwardedWaiterDisconnects(t *testing.T) {
	active, standby := newForwardingTCPPair(t)
	key, replies := []byte("k"), make(replyChan, 20)
	holder := active.server.node.Open(locks.Origin{}, replies)
	defer holder.Close()
	for _, behind := range []string{"", "\r\n", "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"} {
		holder.Do([]locks.Command{{Op: locks.OpAcquire, Flags: locks.Contended, Key: key}})
		held := replies.expect(t, locks.Granted)
		waiter := standby.dial(postRequest("/v1/acquire?key=k&lease=3600"))
		replies.expect(t, locks.ContendedPush) // the request has been read and is queued
		if _, err := io.WriteString(waiter, behind); err != nil {
			t.Fatal(err)
		}
		waiter.Close()
		select {
		case <-active.handlerDone:
		case <-time.After(20 * time.Second):
			t.Errorf("%q behind its request: it still stands in line", behind)
		}
		holder.Do([]locks.Command{{Op: locks.OpRelease, Key: key, Token: held.Token}})
		if v, _, _ := active.server.node.View(key, 1, 1); v.HoldersTotal != 0 {
			t.Fatalf("%q behind its request: the key is held", behind)
		}
	}
}
