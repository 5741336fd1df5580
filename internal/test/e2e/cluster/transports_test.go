//go:build linux

package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// lockTransport sends one request at a time to one node. It neither retries nor follows redirects.
// After an error the outcome is unknown, and the transport can only be closed.
type lockTransport interface {
	do(ctx context.Context, r lockRequest) (lockResult, error)
	close()
}

type dialTransport func(context.Context, *node) (lockTransport, error)

var transports = map[string]dialTransport{"native": dialNative, "http": dialHTTP, "websocket": dialWebSocket}

// lockRequest is a request in the format of the WebSocket API. Times are in seconds.
type lockRequest struct {
	Op        string  `json:"op,omitempty"`
	ID        int     `json:"id,omitempty"`
	Key       string  `json:"key,omitempty"`
	Token     uint64  `json:"token,omitempty"`
	Ticket    string  `json:"ticket,omitempty"`
	Lease     float64 `json:"lease,omitempty"`
	Wait      float64 `json:"wait,omitempty"`
	Slots     uint16  `json:"slots,omitempty"`
	Try       bool    `json:"try,omitempty"`
	Shared    bool    `json:"shared,omitempty"`
	Bound     bool    `json:"bound,omitempty"`
	Contended bool    `json:"contended,omitempty"`
	Final     bool    `json:"final,omitempty"` // the native protocol shortens a lease without it
	Resize    bool    `json:"resize,omitempty"`
	Value     string  `json:"value,omitempty"`
	Target    int     `json:"target,omitempty"`

	cancel <-chan struct{} // if set, the acquire is withdrawn when this is closed
}

type lockResult struct {
	status  string // granted, not-granted, cancelled, released, extended, not-holder, or the code of an error
	token   uint64
	slot    int // the number plus one; 0 = none
	holders []permit
}

// pushReceiver is a transport on which the server can push.
type pushReceiver interface {
	nextPush(context.Context) (string, error)
}

func randomTicket() string {
	var ticket wire.Ticket
	rand.Read(ticket[:])
	return hex.EncodeToString(ticket[:])
}

type nativeTransport struct {
	*harness.Pipeline
	pushes chan wire.Op
}

func dialNative(ctx context.Context, n *node) (lockTransport, error) {
	deadline, _ := ctx.Deadline()
	pushes := make(chan wire.Op, 16)
	c, err := n.cluster.openConn(n.nativeAddr(), time.Until(deadline), func(r wire.Reply) {
		if r.Status == wire.StatusPush && len(pushes) < cap(pushes) {
			pushes <- r.Op
		}
	})
	return nativeTransport{c, pushes}, err
}

var (
	nativeOps      = map[string]wire.Op{"acquire": wire.OpAcquire, "release": wire.OpRelease, "extend": wire.OpExtend, "holders": wire.OpHolders}
	nativePushes   = map[wire.Op]string{wire.OpLost: "lost", wire.OpContended: "contended", wire.OpMoved: "moved"}
	nativeStatuses = map[wire.Status]string{
		wire.StatusGranted: "granted", wire.StatusNotGranted: "not-granted", wire.StatusCancelled: "cancelled",
		wire.StatusReleased: "released", wire.StatusExtended: "extended", wire.StatusNone: "not-holder", wire.StatusHolders: "holders",
	}
)

func (r lockRequest) toWireRequest() wire.Request {
	frame := wire.Request{Op: nativeOps[r.Op], Key: []byte(r.Key), Token: r.Token, Slots: r.Slots, LeaseMS: uint32(r.Lease * 1000), WaitMS: uint32(r.Wait * 1000)}
	frame.Value = []byte(r.Value)
	hex.Decode(frame.Ticket[:], []byte(r.Ticket))
	for flag, set := range map[wire.Flags]bool{
		wire.FlagTry: r.Try, wire.FlagShared: r.Shared, wire.FlagBound: r.Bound, wire.FlagContended: r.Contended, wire.FlagRetry: r.Ticket != "",
		wire.FlagResize: r.Resize, wire.FlagValue: r.Value != "",
	} {
		if set {
			frame.Flags |= flag
		}
	}
	return frame
}

func (c nativeTransport) close() { c.Close() }

func (c nativeTransport) do(ctx context.Context, r lockRequest) (lockResult, error) {
	answer, err := c.Send(r.toWireRequest())
	if err == nil && r.cancel != nil {
		<-r.cancel
		_, err = c.Send(wire.Request{Op: wire.OpCancel, Target: c.LastID()})
	}
	if err != nil {
		return lockResult{}, err
	}
	reply, err := c.Await(ctx, answer)
	switch {
	case err != nil:
		return lockResult{}, err
	case reply.Status == wire.StatusMoved || reply.Code == wire.CodeUnavailable:
		return lockResult{}, fmt.Errorf("not served: %v", reply)
	case reply.Code == wire.CodeMismatch:
		return lockResult{status: "mode-mismatch"}, nil
	case reply.Code == wire.CodeLimit:
		return lockResult{status: "limit"}, nil
	}
	result := lockResult{status: cmp.Or(nativeStatuses[reply.Status], string(reply.Message)), token: reply.Token, slot: nativeSlot(reply.Slot, reply.HasSlot)}
	for h, rest, ok := wire.NextHolder(reply.Holders); ok; h, rest, ok = wire.NextHolder(rest) {
		result.holders = append(result.holders, permit{token: h.Token, slot: nativeSlot(h.Slot, h.HasSlot), value: string(h.Value)})
	}
	return result, nil
}

func nativeSlot(number uint16, has bool) int {
	if !has {
		return 0
	}
	return int(number) + 1
}

func jsonSlot(number *uint16) int {
	if number == nil {
		return 0
	}
	return int(*number) + 1
}

func (c nativeTransport) nextPush(ctx context.Context) (string, error) {
	select {
	case op := <-c.pushes:
		return nativePushes[op], nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// jsonReply is a response of the HTTP API or a message of the WebSocket API.
type jsonReply struct {
	ID                 int
	Status             any // a number in an error response
	Code, Reason, Push string
	Detail             string
	Token              uint64
	Slot               *uint16
	Cursor             string
	Holders            []struct {
		Slot  *uint16
		Value string
		Token uint64
		Lease float64
	}
	Waiters any // a list in /v1/lock
}

func (m jsonReply) result() lockResult {
	if m.Reason == "cancelled" {
		return lockResult{status: m.Reason}
	}
	result := lockResult{status: cmp.Or(m.Code, fmt.Sprint(m.Status)), token: m.Token, slot: jsonSlot(m.Slot)}
	if m.Cursor != "" {
		result.status = "holders"
	}
	for _, h := range m.Holders {
		result.holders = append(result.holders, permit{token: h.Token, slot: jsonSlot(h.Slot), value: h.Value})
	}
	return result
}

type httpTransport struct {
	*http.Transport
	url string
}

func newHTTPTransport(n *node) httpTransport {
	return httpTransport{&http.Transport{DialContext: n.cluster.dial}, n.url()}
}

func dialHTTP(_ context.Context, n *node) (lockTransport, error) { return newHTTPTransport(n), nil }

func (c httpTransport) close() { c.CloseIdleConnections() }

// call posts body as JSON, or sends a GET if it is nil. A redirect and a status of 5xx are errors.
func (c httpTransport) call(ctx context.Context, path string, body any) (reply jsonReply, err error) {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, c.url+path, nil)
	if body != nil {
		data, _ := json.Marshal(body)
		req, _ = http.NewRequestWithContext(ctx, http.MethodPost, c.url+path, bytes.NewReader(data))
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.RoundTrip(req)
	if err != nil {
		return reply, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusTemporaryRedirect || resp.StatusCode >= 500 {
		json.NewDecoder(resp.Body).Decode(&reply) // for the detail, if there is one
		return reply, fmt.Errorf("not served: %s", resp.Status)
	}
	if path == "/active" { // its body is plain text
		return reply, nil
	}
	return reply, json.NewDecoder(resp.Body).Decode(&reply)
}

func (c httpTransport) do(ctx context.Context, r lockRequest) (lockResult, error) {
	path := "/v1/" + r.Op
	if r.Op == "holders" {
		reply, err := c.call(ctx, path+"?key="+r.Key, nil)
		return reply.result(), err
	}
	r.Op = ""
	if r.cancel != nil {
		done := make(chan struct{})
		defer func() { <-done }()
		go func() {
			defer close(done)
			<-r.cancel
			c.call(ctx, "/v1/cancel", lockRequest{Key: r.Key, Ticket: r.Ticket})
		}()
	}
	reply, err := c.call(ctx, path, r)
	return reply.result(), err
}

type webSocketTransport struct {
	ws     *websocket.Conn
	lastID int
}

func dialWebSocket(ctx context.Context, n *node) (lockTransport, error) {
	ws, _, err := websocket.Dial(ctx, n.url()+"/v1/ws", &websocket.DialOptions{HTTPClient: n.cluster.httpClient, Subprotocols: []string{"holdfast.v1"}})
	return &webSocketTransport{ws: ws}, err
}

func (c *webSocketTransport) close() { c.ws.CloseNow() }

func (c *webSocketTransport) do(ctx context.Context, r lockRequest) (lockResult, error) {
	c.lastID += 2 // ID+1 is reserved for the cancel
	r.ID = c.lastID
	err := wsjson.Write(ctx, c.ws, r)
	if err == nil && r.cancel != nil {
		<-r.cancel
		err = wsjson.Write(ctx, c.ws, lockRequest{Op: "cancel", ID: r.ID + 1, Target: r.ID})
	}
	for err == nil {
		var m jsonReply
		switch err = wsjson.Read(ctx, c.ws, &m); {
		case m.Push == "moved" || m.Code == "no-active" || m.Code == "unavailable":
			err = fmt.Errorf("not served: %+v", m)
		case m.ID == r.ID && m.Push == "":
			return m.result(), err
		}
	}
	return lockResult{}, err
}

func (c *webSocketTransport) nextPush(ctx context.Context) (string, error) {
	var m jsonReply
	err := wsjson.Read(ctx, c.ws, &m)
	return m.Push, err
}
