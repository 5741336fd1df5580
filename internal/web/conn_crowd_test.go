package web

import (
	"io"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// Each time a peer link becomes runnable, it waits for a small part of a burst.
func TestBurstStaysOutOfTheRunQueue(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the operating system does not decide the order
	synctest.Test(t, func(t *testing.T) {
		const count = 1000
		p, _ := newClusterPipeServer(t, count)
		defer p.shutdown()
		var served atomic.Int32
		p.server.httpServer.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served.Add(1) })
		start := make(chan struct{})
		for range count {
			nc := p.dial("")
			defer nc.Close()
			go func() {
				<-start
				io.WriteString(nc, clientRequest)
			}()
		}
		synctest.Wait()
		close(start)
		var most int32
		for before := int32(0); before < count; {
			runtime.Gosched()
			now := served.Load()
			most, before = max(most, now-before), now
		}
		if most > count/4 {
			t.Errorf("%d requests were served in one round of the scheduler", most)
		}
	})
}

func TestPeerLinkBypassesTheTurnstile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newClusterPipeServer(t, 1)
		defer p.shutdown()
		hijacked := make(chan net.Conn)
		p.server.cfg.Replica = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			nc, _, _ := http.NewResponseController(w).Hijack()
			hijacked <- nc
		})
		peer := p.dial("")
		defer peer.Close()
		io.WriteString(peer, peerRequest)
		link := <-hijacked
		defer link.Close()
		if link.(*trackedConn).turnstile.Load() != nil {
			t.Error("the link's reads wait behind those of clients")
		}
	})
}
