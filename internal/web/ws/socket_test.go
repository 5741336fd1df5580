package ws

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/coder/websocket"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/feed"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
	"holdfast/internal/web/webtest"
)

func (s *testServer) openSockets() []*socket {
	v := s.server
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Collect(maps.Keys(v.sockets))
}

// A client that reads but does not answer pings is disconnected after the second missed ping.
func TestWebSocketMissedPings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		defer p.shutdown()
		ws, _ := webtest.DialSocket(t, p.dialPipe, func(o *websocket.DialOptions) {
			o.OnPingReceived = func(context.Context, []byte) bool { return false }
		})
		begin := time.Now()
		messages, err := webtest.ReadUntil(ws, "")
		if took := time.Since(begin); took != 3*heartbeatInterval || websocket.CloseStatus(err) != -1 {
			t.Errorf("ended after %v with %v, after %q", took, err, messages)
		}
		if len(messages) != 2 && len(messages) != 3 { // the third heartbeat races with the disconnect
			t.Errorf("heard %q", messages)
		}
	})
}

// A connection is garbage collected after the client disconnects, with or without a close frame.
func TestClosedSocketIsCollected(t *testing.T) {
	for _, polite := range []bool{true, false} {
		t.Run(fmt.Sprint("says goodbye: ", polite), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newTestServer(t, Config{})
				defer p.shutdown()
				ws, nc := webtest.DialSocket(t, p.dialPipe, nil)
				defer ws.CloseNow()
				synctest.Wait()
				served := weak.Make(p.openSockets()[0].ws)
				if polite {
					ws.Close(websocket.StatusNormalClosure, "")
				}
				nc.Close()
				synctest.Wait()
				runtime.GC()
				if served.Value() != nil {
					t.Error("the connection is still in memory")
				}
			})
		})
	}
}

// A client that exceeds OutputLimit gets close code 4429. If it never reads, it is disconnected
// after closeTimeout.
func TestSlowClientIsDisconnected(t *testing.T) {
	for _, reads := range []bool{true, false} {
		t.Run(fmt.Sprint("reads at last: ", reads), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newTestServer(t, Config{})
				defer p.shutdown()
				ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
				defer ws.CloseNow()
				webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
				for i := range defaultOutputLimit / messageOverhead {
					if ws.Write(t.Context(), websocket.MessageText, fmt.Appendf(nil, `{"op":"ping","id":%d}`, i+1)) != nil {
						break
					}
					synctest.Wait()
					if p.firstCloseReason() != nil {
						break
					}
				}
				if reason := p.firstCloseReason(); reason != closeSlowClient {
					t.Fatalf("ending %v", reason)
				}
				if reads {
					if _, err := webtest.ReadUntil(ws, ""); websocket.CloseStatus(err) != 4429 {
						t.Errorf("ended with %v", err)
					}
				} else {
					time.Sleep(closeTimeout)
				}
				synctest.Wait()
				if len(p.openSockets()) != 0 {
					t.Error("the socket is still there")
				}
				// If the client resumed reading, it may have received the grant. Otherwise the
				// grant must be withdrawn.
				if got := p.holderCount("k"); got != 0 && !reads {
					t.Errorf("%d hold what nobody was told of", got)
				}
			})
		})
	}
}

func (s *testServer) firstCloseReason() *closeReason {
	for _, c := range s.openSockets() {
		return c.closeReason.Load()
	}
	return closeDisconnected
}

// A grant that does not reach its client is withdrawn: immediately without a ticket, and after the
// grace period with one.
func TestUndeliveredGrantIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		defer p.shutdown()
		ws, nc := webtest.DialSocket(t, p.dialPipe, nil)
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":1,"key":"a"}`)
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":2,"key":"b","ticket":"000102030405060708090a0b0c0d0e0f"}`)
		synctest.Wait()
		if p.holderCount("a") != 1 || p.holderCount("b") != 1 {
			t.Fatal("nothing is granted")
		}
		nc.Close()
		synctest.Wait()
		if p.holderCount("a") != 0 || p.holderCount("b") != 1 {
			t.Errorf("%d hold a, %d hold b", p.holderCount("a"), p.holderCount("b"))
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if p.holderCount("b") != 0 {
			t.Error("b is held after the grace")
		}
	})
}

// A response reports the lease that remains when it is written.
func TestResponseReportsRemainingLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		defer p.shutdown()
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"ping","id":1}`) // blocks the writer on the unread pong
		synctest.Wait()
		webtest.Send(t, ws, `{"op":"acquire","id":2,"key":"k","lease":30}`)
		time.Sleep(12 * time.Second)
		messages, err := webtest.ReadUntil(ws, "granted")
		if err != nil || !strings.Contains(messages[len(messages)-1], `"lease":18,`) {
			t.Errorf("heard %q, %v", messages, err)
		}
	})
}

// A lease granted less than a millisecond ago is reported in full.
func TestNewLeaseIsReportedInFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		defer p.shutdown()
		item := outMessage{result: locks.Reply{Op: locks.OpExtend, Code: locks.Extended, Lease: 30 * time.Second}, repliedAt: p.node.Now()}
		time.Sleep(time.Millisecond - 1)
		c := newSocket(p.server, Client{})
		if text := string(c.appendMessage(nil, &item, p.node.Now())); !strings.Contains(text, `"lease":30}`) {
			t.Error(text)
		}
	})
}

// Queue positions are pushed as they change, at most four times a second.
func TestWebSocketPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		defer p.shutdown()
		box := make(replyChan, 1000)
		s := p.node.Open(locks.Origin{Owner: "ahead"}, box)
		defer s.Close()
		for i := range 41 {
			s.Do([]locks.Command{{Op: locks.OpAcquire, Ref: uint64(i + 1), Key: []byte("k")}})
		}
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":1,"key":"k"}`)
		received := make(chan []string)
		go func() {
			messages, _ := webtest.ReadUntil(ws, `"position":1}`)
			received <- messages
		}()
		for range 40 { // the queue advances twenty positions a second
			time.Sleep(50 * time.Millisecond)
			s.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte("k"), Token: box.nextGrant()}})
		}
		messages := <-received
		if messages[0] != `{"push":"position","id":1,"position":41}` || len(messages) < 8 || len(messages) > 10 {
			t.Errorf("in two seconds: %q", messages)
		}
	})
}

// lastReplySink is a node.Sink that keeps only the latest reply.
type lastReplySink struct{ locks.Reply }

func (l *lastReplySink) Push(r *locks.Reply) { l.Reply = *r }

// timeAcquireRelease runs sequential acquire-release pairs and describes their throughput and p99
// latency.
func timeAcquireRelease(t *testing.T, n *node.Node, pairs int) string {
	last := new(lastReplySink)
	s := n.Open(locks.Origin{Owner: "ann"}, last)
	defer s.Close()
	took := make([]time.Duration, pairs)
	begin := time.Now()
	for i := range took {
		at := time.Now()
		s.Do([]locks.Command{{Op: locks.OpAcquire, Ref: 1, Key: []byte("k")}})
		s.Do([]locks.Command{{Op: locks.OpRelease, Ref: 2, Key: []byte("k"), Token: last.Token}})
		if last.Code != locks.Released {
			t.Fatalf("pair %d ends with %v", i, last.Code)
		}
		took[i] = time.Since(at)
	}
	all := time.Since(begin)
	slices.Sort(took)
	return fmt.Sprintf("%.0f pairs a second, 99 %% of them within %v", float64(pairs)/all.Seconds(), took[pairs*99/100])
}

// Two hundred watchers that do not read do not block lock operations, and get a gap push when they
// read again.
func TestWebSocketSlowWatchers(t *testing.T) {
	const pairs = 20_000
	p := newTestServer(t, Config{})
	t.Log("nobody watches:", timeAcquireRelease(t, p.node, pairs))
	var watchers []*websocket.Conn
	for range 200 {
		ws, _ := webtest.DialSocket(t, p.dialTCP, nil)
		t.Cleanup(func() { ws.CloseNow() })
		webtest.Send(t, ws, `{"op":"watch","prefix":"","types":["operator","grant","release"]}`)
		webtest.Send(t, ws, `{"op":"ping","id":1}`)
		if _, err := webtest.ReadUntil(ws, "pong"); err != nil {
			t.Fatal(err)
		}
		watchers = append(watchers, ws)
	}
	n := p.node
	// Operator notices are not rate-limited, and these exceed the kernel's socket buffers.
	text := strings.Repeat("x", 1<<10)
	for range 3000 {
		n.Note(feed.Notice{Type: feed.Operator, Text: text})
	}
	timeAcquireRelease(t, n, pairs) // fills the watchers' socket buffers
	t.Log("200 watch and do not read:", timeAcquireRelease(t, n, pairs))
	messages, err := webtest.ReadUntil(watchers[7], `"push":"gap"`)
	if err != nil {
		t.Fatalf("after %d messages: %v", len(messages), err)
	}
	for _, ws := range watchers {
		ws.CloseNow()
	}
}

// Shutdown closes sockets gracefully, and waits at most closeTimeout for a client that does not
// read.
func TestWebSocketShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		polite, _ := webtest.DialSocket(t, p.dialPipe, nil)
		nonReader, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer nonReader.CloseNow()
		webtest.Send(t, nonReader, `{"op":"ping","id":1}`)
		ended := make(chan error, 1)
		go func() {
			_, err := webtest.ReadUntil(polite, "")
			ended <- err
		}()
		synctest.Wait()
		begin := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		p.server.Shutdown(ctx)
		if took := time.Since(begin); took > closeTimeout {
			t.Errorf("took %v", took)
		}
		if err := <-ended; websocket.CloseStatus(err) != websocket.StatusGoingAway {
			t.Errorf("ended with %v", err)
		}
	})
}

// If its context has already ended, Shutdown aborts the sockets immediately.
func TestShutdownWithExpiredContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		nonReader, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer nonReader.CloseNow()
		webtest.Send(t, nonReader, `{"op":"ping","id":1}`)
		synctest.Wait()
		begin := time.Now()
		ctx, cancel := context.WithCancelCause(context.Background())
		cancel(errors.New("no time"))
		p.server.Shutdown(ctx)
		if took := time.Since(begin); took != 0 {
			t.Errorf("took %v", took)
		}
	})
}

func TestEveryCodeHasAResponse(t *testing.T) {
	c := newSocket(newTestServer(t, Config{}).server, Client{})
	for _, code := range locks.Codes() {
		switch code {
		case locks.Lost, locks.ContendedPush, locks.Moved, locks.Queued, locks.CancelDone: // pushes, and replies that Push encodes itself
			continue
		case locks.WaiterRemoved, locks.ForceDone, locks.HolderChanged, locks.StillDisabled: // not on a WebSocket
			continue
		}
		var got struct {
			ID                   int
			Status, Code, Detail string
		}
		text := c.appendMessage(nil, &outMessage{result: locks.Reply{Ref: 7, Code: code, Key: []byte("k"), Token: 8, Slots: 3, Op: locks.OpEnable, Detail: "the table's text"}}, 0)
		err := json.Unmarshal(text, &got)
		known := strings.Contains(" granted not-granted released extended not-holder enabled error ", " "+got.Status+" ")
		if err != nil || got.ID != 7 || !known || got.Status == "error" && (got.Code == "" || got.Code == reply.Internal || got.Detail == "") {
			t.Errorf("%v: %s", code, text)
		}
	}
}

// A client that floods pings and does not read the pongs is disconnected.
func TestWebSocketPingFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		defer p.shutdown()
		ws, nc := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		begin := time.Now()
		ping := []byte{0x89, 0x80, 0, 0, 0, 0} // an empty, masked ping frame
		for err := error(nil); err == nil; {
			_, err = nc.Write(ping)
		}
		synctest.Wait()
		const pong = 5 * time.Second // the library's write timeout for a pong
		if took := time.Since(begin); took > pong || len(p.openSockets()) != 0 {
			t.Errorf("after %v there are %d sockets", took, len(p.openSockets()))
		}
	})
}

// docs/reference/websocket.md mentions every op, field, event type and close code.
func TestWebSocketDocsAreComplete(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/websocket.md")
	if err != nil {
		t.Fatal(err)
	}
	words := slices.Concat([]string{"hello", "stats", "1008", "1012"}, slices.Collect(maps.Keys(opHandlers)), acquireSchema.Names(), watchSchema.Names(),
		helloSchema.Names(), cancelSchema.Names(), params.Release.Names(), params.Extend.Names())
	for _, kind := range feed.Types() {
		words = append(words, kind.String())
	}
	for _, e := range []*closeReason{closeShutdown, closeMessageTooBig, closeMoved, closeNoHello, closeUnauthenticated, closeTokenRevoked, closeSignedOut, closeReadScopeLost, closeTooManyAuthFailures, closeSlowClient} {
		if e.code != 0 {
			words = append(words, fmt.Sprint(int(e.code)))
		}
	}
	for _, word := range words {
		if !regexp.MustCompile("(`|\\| |, )" + word + "(`|,| \\|)").Match(page) {
			t.Errorf("%q is missing", word)
		}
	}
	for _, body := range []any{statsPush{}, eventPush{}, lostPush{}, contendedPush{}, positionPush{}, movedPush{}, gapPush{}} {
		for field := range reflect.TypeOf(body).Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if !regexp.MustCompile("[`\"]" + name + "[`\"]").Match(page) {
				t.Errorf("%T: %q is missing", body, name)
			}
		}
	}
}

// A burst of results for queued acquires does not disconnect a slow client. Neither do position
// pushes, which are dropped.
func TestBurstOfDeferredResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		defer p.shutdown()
		s := p.node.Open(locks.Origin{}, make(replyChan, 10))
		defer s.Close()
		s.Do([]locks.Command{{Op: locks.OpAcquire, Ref: 1, Key: []byte("k")}})
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		const many = 2 * defaultOutputLimit / messageOverhead
		for i := range many {
			webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":%d,"key":"k","wait":1}`, i+1)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if reason := p.firstCloseReason(); reason != nil {
			t.Fatalf("ending %v", reason)
		}
		answers, positions := 0, 0
		for answers < many {
			_, text, err := ws.Read(t.Context())
			if err != nil {
				t.Fatalf("after %d answers: %v", answers, err)
			}
			if strings.Contains(string(text), "not-granted") {
				answers++
			} else {
				positions++
			}
		}
		if positions == 0 || positions > defaultOutputLimit/2/messageOverhead {
			t.Errorf("%d places were told", positions)
		}
	})
}

// MaxPending counts both pending acquires and unread deferred results.
func TestMaxPendingCountsDeferredResults(t *testing.T) {
	c := newSocket(newTestServer(t, Config{MaxPending: 10}).server, Client{})
	c.out.deferredCount = 9
	if err := c.registerAcquire(1, "k", pendingAcquire{}); err != nil {
		t.Error(err)
	}
	if err := c.registerAcquire(2, "k", pendingAcquire{}); err == nil || err.Problem().Limit != "pending" {
		t.Errorf("refused with %v", err)
	}
}

// Clients on real sockets hold the lock one at a time, with increasing fencing tokens.
func TestMutualExclusion(t *testing.T) {
	const clients, turns = 8, 50
	p := newTestServer(t, Config{})
	var inside atomic.Int32
	var last atomic.Uint64
	turn := func(ws *websocket.Conn, id int) error {
		if err := ws.Write(t.Context(), websocket.MessageText, fmt.Appendf(nil, `{"op":"acquire","lease":30,"id":%d,"key":"k","wait":60}`, id)); err != nil {
			return err
		}
		messages, err := webtest.ReadUntil(ws, `"status"`)
		if err != nil {
			return err
		}
		granted := tokenPattern.FindStringSubmatch(messages[len(messages)-1])
		if granted == nil || inside.Add(1) != 1 {
			return fmt.Errorf("answered %q, while %d were inside", messages, inside.Load())
		}
		token, _ := strconv.ParseUint(granted[1], 10, 64)
		if was := last.Swap(token); was >= token {
			return fmt.Errorf("token %d after %d", token, was)
		}
		inside.Add(-1)
		if err := ws.Write(t.Context(), websocket.MessageText, fmt.Appendf(nil, `{"op":"release","id":%d,"key":"k","token":%s}`, id, granted[1])); err != nil {
			return err
		}
		_, err = webtest.ReadUntil(ws, `"released"`)
		return err
	}
	var all sync.WaitGroup
	for range clients {
		ws, _ := webtest.DialSocket(t, p.dialTCP, nil)
		all.Go(func() {
			defer ws.Close(websocket.StatusNormalClosure, "")
			for i := range turns {
				if err := turn(ws, i+1); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	if v, _, _ := p.node.View([]byte("k"), 1, 1); v.HoldersTotal+v.WaitersTotal != 0 {
		t.Errorf("%d hold and %d wait at the end", v.HoldersTotal, v.WaitersTotal)
	}
}
