package link

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/replica"
)

// controlMessage returns a small message for the control lane. Its type does not matter.
func controlMessage(id int) replica.Message { return &replica.Lost{ID: uint64(id)} }

// chunkMessage returns a bulk message with n bytes of events.
func chunkMessage(id, n int) replica.Message {
	return &replica.OfferChunk{ID: uint64(id), Events: bytes.Repeat([]byte{byte(id)}, n)}
}

func controlSend(link replica.LinkID, msg replica.Message) replica.Send {
	return replica.Send{Link: link, Lane: replica.Control, Msg: msg}
}

func bulkSend(link replica.LinkID, msg replica.Message) replica.Send {
	return replica.Send{Link: link, Lane: replica.Bulk, Msg: msg}
}

// When both sides dial, both see both links. After one is closed, neither dials again.
func TestBothSidesDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		net.dialGate = make(chan struct{})
		a, b := net.startNode(t, 0, 2), net.startNode(t, 1, 2)
		synctest.Wait() // both nodes are listening and have begun to dial
		close(net.dialGate)
		synctest.Wait()
		var gone []string
		all := [][]string{a.owner.takeInputs(), b.owner.takeInputs()} // taken before either node closes a link
		for i, x := range []*testNode{a, b} {
			inputs := all[i]
			slices.SortFunc(inputs, func(a, b string) int { return strings.Compare(a[5:], b[5:]) })
			if len(inputs) != 2 || inputs[0][5:] != "accepted" || inputs[1][5:] != "dialled" {
				t.Fatalf("n%d was told %q", x.rank, inputs)
			}
			toClose := replica.LinkID(inputs[1-x.rank][3] - '0') // the link that the higher-priority node dialed
			x.transport.Push(replica.CloseLink{Link: toClose, Why: "second link to one peer"})
			gone = append(gone, fmt.Sprintf("down %d", toClose))             // reported only if the other side closed it first
			x.transport.Push(replica.Redial{Peer: replica.Rank(1 - x.rank)}) // as the machine does, although a link remains
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		// Besides the two links, each node only checks the address: once for each link, and then periodically.
		if n, checks := len(net.dialAddrs), 2+2*int(time.Hour/verifyInterval); n != 2+checks {
			t.Errorf("%d dials, want 2 and %d checks", n, checks)
		}
		for i, x := range []*testNode{a, b} {
			if inputs := x.owner.takeInputs(); len(inputs) > 0 && !slices.Equal(inputs, gone[i:i+1]) {
				t.Errorf("n%d was told %q", x.rank, inputs)
			}
		}
		if len(a.transport.links) != 1 || len(b.transport.links) != 1 {
			t.Errorf("%d and %d links stand, want 1 each", len(a.transport.links), len(b.transport.links))
		}
	})
}

// Each lane delivers its messages in order.
func TestLanesKeepOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		a := net.startNode(t, 0, 2)
		synctest.Wait()
		a.owner.expectIgnoringDials(t, "up 1 dialled")
		b.owner.expectIgnoringDials(t, "up 1 accepted")
		var wantA, wantB []string
		for i := range 300 {
			a.transport.Push(controlSend(1, controlMessage(i)))
			wantB = append(wantB, fmt.Sprintf("received 1: %d", i))
		}
		for i := range 20 {
			b.transport.Push(bulkSend(1, chunkMessage(i, i*i*i*17)))
			wantA = append(wantA, fmt.Sprintf("received 1: %d with %d bytes", i, i*i*i*17))
		}
		synctest.Wait()
		a.owner.expect(t, wantA...)
		b.owner.expectIgnoringDials(t, wantB...)
	})
}

// After a Wake, bulk messages are pulled one at a time until a pull yields nothing.
func TestPull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		a := net.startNode(t, 0, 2)
		left := 3
		a.owner.setHook(func(in replica.Input) {
			if p, ok := in.(replica.Pull); ok && left > 0 {
				if p.Max < maxFragmentBytes/2 {
					t.Errorf("asked for %d bytes", p.Max)
				}
				a.transport.Push(bulkSend(p.Link, chunkMessage(left, 100_000)))
				left--
			}
		})
		synctest.Wait()
		a.owner.expect(t, "up 1 dialled")
		b.owner.takeInputs()
		a.transport.Push(replica.Wake{Link: 1})
		synctest.Wait()
		a.owner.expect(t, "pull 1", "pull 1", "pull 1", "pull 1")
		b.owner.expectIgnoringDials(t, "received 1: 3 with 100000 bytes", "received 1: 2 with 100000 bytes", "received 1: 1 with 100000 bytes")
		a.transport.Push(replica.Wake{Link: 1})
		synctest.Wait()
		a.owner.expect(t, "pull 1")
	})
}

// After a snapshot chunk, the next pull waits for snapshotPace, so that the owner can serve
// clients.
func TestSnapshotPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		net.startNode(t, 1, 2, withoutDialing)
		a := net.startNode(t, 0, 2)
		const pieces = 3
		left := pieces
		a.owner.setHook(func(in replica.Input) {
			if p, ok := in.(replica.Pull); ok && left > 0 {
				fragment := bulkSend(p.Link, chunkMessage(left, 100_000))
				fragment.Throttle = true
				a.transport.Push(fragment)
				left--
			}
		})
		synctest.Wait()
		a.owner.expect(t, "up 1 dialled")
		a.transport.Push(replica.Wake{Link: 1})
		for range pieces {
			synctest.Wait()
			a.owner.expect(t, "pull 1")
			time.Sleep(snapshotPace)
		}
	})
}

// Control messages overtake a bulk message in flight, waiting for only one fragment.
func TestControlOvertakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		g := net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
		synctest.Wait()
		x.transport.Push(bulkSend(1, chunkMessage(1, 1<<20)))
		synctest.Wait() // the writer is now blocked on the first fragment
		x.transport.Push(controlSend(1, controlMessage(7)))
		x.transport.Push(controlSend(1, controlMessage(8)))
		if wait := time.Second * (sentFragmentBytes + notSentBytes) / (1e6 / 8); wait > replica.DefaultConfig().FailureTimeout/4 {
			t.Errorf("at 1 Mbit/s, a heartbeat waits %v behind bulk data", wait)
		}
		if b := g.read(); b[0] != bulkFragment || len(b) != 1+sentFragmentBytes {
			t.Errorf("first came %d with %d bytes, want a piece of bulk", b[0], len(b))
		}
		if b := g.read(); !bytes.Equal(b, append([]byte{controlFragment}, encodeMessages(controlMessage(7), controlMessage(8))...)) {
			t.Errorf("second came %x, want the control messages in one", b[:min(len(b), 100)])
		}
		if b := g.read(); b[0] != bulkFragment {
			t.Errorf("third came %d, want bulk", b[0])
		}
	})
}

// A peer that does not read never blocks Push, uses bounded memory, causes only one pull, and is
// disconnected.
func TestPeerDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		x.owner.setHook(func(in replica.Input) {
			if p, ok := in.(replica.Pull); ok {
				x.transport.Push(bulkSend(p.Link, chunkMessage(1, p.Max)))
			}
		})
		net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
		synctest.Wait()
		c := x.transport.linkByID(1)
		x.transport.Push(replica.Wake{Link: 1})
		synctest.Wait()
		for i := range 30_000 {
			x.transport.Push(controlSend(1, controlMessage(i)))
			x.transport.Push(replica.Wake{Link: 1})
			if n := len(c.outbox.control.filling) + len(c.outbox.bulk.filling); n > maxQueuedControlBytes+maxQueuedBulkBytes {
				t.Fatalf("%d bytes wait", n)
			}
		}
		synctest.Wait()
		x.owner.expectIgnoringDials(t, "up 1 accepted", "pull 1")
		time.Sleep(time.Second)
		synctest.Wait()
		x.owner.expectIgnoringDials(t, "down 1")
		x.expectLog("link down", "does not take the control messages")
	})
}

// A peer that does not read is disconnected by the write deadline, even if the control queue is not
// full.
func TestWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
		synctest.Wait()
		x.transport.Push(controlSend(1, controlMessage(1)))
		time.Sleep(999 * time.Millisecond)
		x.owner.expectIgnoringDials(t, "up 1 accepted")
		time.Sleep(time.Millisecond)
		synctest.Wait()
		x.owner.expectIgnoringDials(t, "down 1")
		x.expectLog("link down", "i/o timeout")
	})
}

// Each heartbeat to a slow reader waits behind at most one bulk fragment.
func TestHeartbeatsAheadOfBulk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		x.owner.setHook(func(in replica.Input) {
			if p, ok := in.(replica.Pull); ok {
				x.transport.Push(bulkSend(p.Link, chunkMessage(1, p.Max)))
			}
		})
		g := net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
		synctest.Wait()
		x.transport.Push(replica.Wake{Link: 1})
		behind := 0
		for range 100 { // one fragment and one heartbeat every 100 ms
			x.transport.Push(controlSend(1, controlMessage(1)))
			for b := g.read(); b[0] != controlFragment; b = g.read() {
				behind++
			}
			time.Sleep(100 * time.Millisecond)
		}
		if behind > 101 {
			t.Errorf("100 heartbeats waited behind %d pieces", behind)
		}
		g.raw.Close()
	})
}

// Links that the machine closes immediately do not flood the log. The link after a stable one is
// logged without delay.
func TestFlappingLinksDoNotFloodLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		b.owner.setHook(func(in replica.Input) {
			if up, ok := in.(replica.LinkUp); ok {
				b.transport.Push(replica.CloseLink{Link: up.Link, Why: "another peers list"})
			}
		})
		a := net.startNode(t, 0, 2)
		time.Sleep(65 * time.Second)
		synctest.Wait()
		for _, x := range []*testNode{a, b} {
			ups := slices.DeleteFunc(x.owner.takeInputs(), func(s string) bool { return !strings.HasPrefix(s, "up ") })
			if n := len(ups); n < 100 {
				t.Errorf("n%d: only %d links", x.rank, n)
			}
			for _, msg := range []string{`msg="link up"`, `msg="link down"`} {
				if n := strings.Count(x.log.String(), msg); n < 3 || n > 5 {
					t.Errorf("n%d: %d lines %s", x.rank, n, msg)
				}
			}
			x.expectLog("link down", "another peers list", "skipped=")
		}

		// A stable link is logged, and so is its closing.
		var latest replica.LinkID
		b.owner.setHook(func(in replica.Input) {
			if up, ok := in.(replica.LinkUp); ok {
				latest = up.Link
			}
		})
		time.Sleep(10 * time.Second)
		synctest.Wait()
		stable := latest
		b.expectLog("link up", fmt.Sprintf("link=%d ", stable))
		b.transport.Push(replica.CloseLink{Link: stable, Why: "enough"})
		time.Sleep(400 * time.Millisecond)
		synctest.Wait()
		b.expectLog("link down", fmt.Sprintf("link=%d ", stable), "enough")
		b.expectLog("link up", fmt.Sprintf("link=%d ", latest))
		if latest == stable {
			t.Error("the link did not come again")
		}
	})
}

// CloseLink flushes earlier messages, sends the reason to the peer, and causes no local LinkDown.
func TestCloseLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		a := net.startNode(t, 0, 2)
		synctest.Wait()
		a.owner.takeInputs()
		b.owner.takeInputs()
		a.transport.Push(controlSend(1, controlMessage(6)))
		a.transport.Push(bulkSend(1, chunkMessage(5, 200_000)))
		a.transport.Push(replica.CloseLink{Link: 1, Why: "clocks differ"})
		a.transport.Push(controlSend(1, controlMessage(7))) // dropped, because the link is closing
		b.transport.Push(controlSend(1, controlMessage(8))) // not delivered, because a has closed the link
		synctest.Wait()
		a.owner.expect(t)
		b.owner.expectIgnoringDials(t, "received 1: 6", "received 1: 5 with 200000 bytes", "down 1")
		a.expectLog("link down", "peer=n1", `err="clocks differ"`)
		b.expectLog("link down", "peer=n0", "closed by the peer", "clocks differ")
		time.Sleep(time.Second)
		a.owner.expect(t, "up 2 dialled") // the dialer makes a new link
	})
}

// CloseLink closes the connection after the timeout even if the peer never reads the close frame.
func TestCloseLinkWithUnresponsivePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		g := net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
		synctest.Wait()
		x.transport.Push(replica.CloseLink{Link: 1, Why: strings.Repeat("ä", 100)})
		time.Sleep(time.Second)
		synctest.Wait()
		if _, err := g.raw.Write([]byte("x")); err == nil {
			t.Error("the connection is still there")
		}
		x.owner.expectIgnoringDials(t, "up 1 accepted")
	})
}

// A protocol violation closes the link, with a reason if the WebSocket framing is intact. No later
// message reaches the owner.
func TestProtocolViolationClosesLink(t *testing.T) {
	hello := encodeMessages(controlMessage(1))
	for _, tt := range []struct {
		name string
		do   func(g *fakePeer)
		want string // expected prefix of the close frame
		log  string
	}{
		{"text", func(g *fakePeer) { g.write(websocket.MessageText, []byte("hello")) }, "1000 not a peer's message", "text"},
		{"empty", func(g *fakePeer) { g.write(websocket.MessageBinary, nil) }, "1000 not a peer's message", "holds nothing"},
		{"no stream", func(g *fakePeer) { g.writeFragment(3, hello) }, "1000 not a peer's message: it begins with 3", "begins with 3"},
		{"zero", func(g *fakePeer) { g.writeFragment(0, hello) }, "1000 not a peer's message", "begins with 0"},
		{"long control", func(g *fakePeer) { g.writeFragment(controlFragment, []byte{0, 1, 0, 1}) }, "1000 a message of 65537 bytes; must be at most 65536", "65537"},
		{"endless bulk", func(g *fakePeer) { g.writeFragment(bulkFragment, []byte{0xff, 0xff, 0xff, 0xff}) }, "1000 a message of 4294967295 bytes", "4294967295"},
		{"oversized", func(g *fakePeer) { g.writeFragment(bulkFragment, make([]byte, maxFragmentBytes+1)) }, "1009 read limited", "message too big"},
		{"compressed", func(g *fakePeer) { g.raw.Write([]byte{0xc2, 0x81, 0, 0, 0, 0, 1}) }, "1002 received header with unexpected rsv bits", "rsv"},
		{"unmasked", func(g *fakePeer) { g.raw.Write([]byte{0x82, 0x01, 1}) }, "broken", "unmasked"},
		{"long ping", func(g *fakePeer) { g.raw.Write([]byte("\x89\xfe\x01\x00\x00\x00\x00\x00")) }, "1002 received control frame payload", "control frame"},
		{"http", func(g *fakePeer) { g.raw.Write([]byte("GET / HTTP/1.1\r\n\r\n")) }, "1002", "rsv"},
		{"says goodbye", func(g *fakePeer) { g.ws.Close(websocket.StatusGoingAway, "bye") }, "", "bye"},
		{"breaks", func(g *fakePeer) { g.raw.Close() }, "broken", "EOF"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newMemNetwork()
				x := net.startNode(t, 1, 2, withoutDialing)
				g := net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
				g.writeFragment(controlFragment, hello)
				synctest.Wait()
				x.owner.expectIgnoringDials(t, "up 1 accepted", "received 1: 1")
				begin := time.Now()
				go func() {
					tt.do(g)
					g.ws.Write(t.Context(), websocket.MessageBinary, append([]byte{controlFragment}, encodeMessages(controlMessage(2))...))
				}()
				if got := g.readCloseFrame(); !strings.HasPrefix(got, tt.want) {
					t.Errorf("closed with %q, want %q", got, tt.want)
				}
				g.raw.Close()
				synctest.Wait()
				x.owner.expectIgnoringDials(t, "down 1")
				x.expectLog("link down", "peer=n0", tt.log)
				if took := time.Since(begin); took > 0 {
					t.Errorf("took %v", took)
				}
			})
		})
	}
}

// A flood of pings is read but not answered.
func TestPingFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		g := net.connectFakePeer(t, nodeAddr(1), "n0", "n1")
		for range 10_000 {
			g.raw.Write([]byte{0x89, 0x80, 0, 0, 0, 0})
			g.raw.Write([]byte{0x8a, 0x80, 0, 0, 0, 0})
		}
		g.writeFragment(controlFragment, encodeMessages(controlMessage(1)))
		synctest.Wait()
		x.owner.expectIgnoringDials(t, "up 1 accepted", "received 1: 1")
		g.raw.SetReadDeadline(time.Now().Add(time.Second))
		if n, err := g.raw.Read(make([]byte, 1)); n != 0 {
			t.Errorf("there was an answer, %v", err)
		}
	})
}

// Push ignores actions for unknown links and peers, and returns false for actions that are not the
// transport's.
func TestPushIgnoresUnknownTargets(t *testing.T) {
	tr, err := New(Config{Peers: peerList(2), Secrets: func() []string { return nil }, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range []replica.Action{
		controlSend(9, controlMessage(1)), bulkSend(9, controlMessage(1)), replica.Wake{Link: 9}, replica.CloseLink{Link: 9},
		replica.Redial{Peer: 0}, replica.Redial{Peer: 7}, replica.Redial{Peer: replica.Nobody}, replica.Redial{Peer: 99},
	} {
		if !tr.Push(a) {
			t.Errorf("%T is not taken", a)
		}
	}
	if tr.Push(replica.Freeze{}) {
		t.Error("Freeze is taken")
	}
}

// Stopping the transport flushes queued messages and sends a close frame. It cannot be run again.
func TestStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		b := net.startNode(t, 1, 2, withoutDialing)
		a := net.startNode(t, 0, 2)
		synctest.Wait()
		b.owner.takeInputs()
		a.transport.Push(controlSend(1, controlMessage(9)))
		a.stop()
		synctest.Wait()
		a.owner.expect(t, "up 1 dialled", "down 1")
		b.owner.expectIgnoringDials(t, "received 1: 9", "down 1")
		b.expectLog("link down", "closed by the peer", "this node stops")
		if err := a.transport.Run(t.Context(), a.owner); err == nil {
			t.Error("ran twice")
		}
	})
}

// A stopped transport rejects handshakes with 503.
func TestNotRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		x.cancel()
		synctest.Wait()
		g, status, _ := net.tryUpgrade(t, nodeAddr(1), proofHeader(appendRequest(nil, testSecret, time.Now().UnixMilli(), "n0", "n1")))
		if g != nil || status != 503 {
			t.Errorf("answered %d, want 503", status)
		}
	})
}

// Stopping the transport closes pending handshakes immediately.
func TestStopWithPendingHandshakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMemNetwork()
		x := net.startNode(t, 1, 2, withoutDialing)
		net.beginHandshake(t, nodeAddr(1), "n0", "n1")
		synctest.Wait()
		begin := time.Now()
		x.stop()
		if took := time.Since(begin); took > 0 {
			t.Errorf("stopped after %v", took)
		}
	})
}
