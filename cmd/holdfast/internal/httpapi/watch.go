package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/clientside/lookup"
)

// streamIdleTimeout is how long a watched node may send nothing. It sends its stats every second.
const streamIdleTimeout = 6 * time.Second

// WatchFilter selects the events of a Stream.
type WatchFilter struct {
	Prefix string   // key prefix
	Types  []string // event types; empty = all
}

// Stream is a WebSocket subscription to a node's events.
type Stream struct {
	ws      *websocket.Conn
	address string
}

// Watch subscribes to the events of a node.
func (c *Client) Watch(ctx context.Context, at *NodeView, filter WatchFilter) (*Stream, error) {
	base := at.Base
	if !c.isAllowed(base) {
		return nil, fmt.Errorf("%s: not asked, %w", base.String(), c.whyNotAllowed(base))
	}
	if err := c.checkClusterID(ctx, base); err != nil {
		return nil, err
	}
	dialing, cancel := lookup.WithTimeout(ctx, responseTimeout)
	defer cancel()
	ws, resp, err := websocket.Dial(dialing, base.String()+"/v1/ws", &websocket.DialOptions{
		HTTPClient: c.http, HTTPHeader: c.requestHeader(at.Name), Subprotocols: []string{"holdfast.v1"},
	})
	if problem := upgradeProblem(base, resp); problem != nil {
		return nil, problem
	} else if err != nil {
		return nil, wrapWithAddress(base, err)
	}
	ws.SetReadLimit(1 << 20)
	s := &Stream{ws: ws, address: base.String()}
	if err := s.subscribe(dialing, filter); err != nil {
		s.Close()
		return nil, wrapWithAddress(base, err)
	}
	return s, nil
}

// upgradeProblem describes the response to a failed WebSocket handshake. It returns nil if there was
// none, or it was no refusal.
func upgradeProblem(base url.URL, resp *http.Response) *Problem {
	if resp == nil || resp.StatusCode == http.StatusSwitchingProtocols {
		return nil
	}
	body, _ := io.ReadAll(resp.Body) // the library has kept its first KiB in memory
	return newProblem(base, resp, body)
}

func (s *Stream) subscribe(ctx context.Context, filter WatchFilter) error {
	message := map[string]any{"op": "watch", "id": 1, "prefix": filter.Prefix}
	if len(filter.Types) > 0 {
		message["types"] = filter.Types
	}
	text, err := json.Marshal(message)
	if err != nil {
		return err
	}
	if err := s.ws.Write(ctx, websocket.MessageText, text); err != nil {
		return err
	}
	// A successful watch has no response, so send a ping: a first message that is not an error
	// confirms the subscription.
	return s.ws.Write(ctx, websocket.MessageText, []byte(`{"op":"ping","id":2}`))
}

// Next waits for the next message. The first one arrives immediately, and may have no "push" field.
// A *Problem means that the node rejected the subscription.
func (s *Stream) Next(ctx context.Context) (json.RawMessage, error) {
	reading, cancel := context.WithTimeoutCause(ctx, streamIdleTimeout, fmt.Errorf("no message for %v", streamIdleTimeout))
	defer cancel()
	_, text, err := s.ws.Read(reading)
	if err != nil {
		if ctx.Err() == nil && reading.Err() != nil {
			err = context.Cause(reading)
		}
		return nil, s.explainReadError(err)
	}
	var refused struct{ Status, Code, Detail string }
	if err := json.Unmarshal(text, &refused); err != nil {
		return nil, fmt.Errorf("%s: read a message: %w", s.address, err)
	}
	if refused.Status == "error" {
		return nil, &Problem{Code: refused.Code, Detail: refused.Detail, From: s.address}
	}
	return text, nil
}

func (s *Stream) explainReadError(err error) error {
	var closed websocket.CloseError
	switch {
	case errors.As(err, &closed) && closed.Reason != "":
		return fmt.Errorf("%s closed the connection: %s", s.address, closed.Reason)
	case errors.As(err, &closed):
		return fmt.Errorf("%s closed the connection: %v", s.address, closed.Code)
	case errors.Is(err, io.EOF):
		err = errors.New("unexpected EOF")
	}
	return fmt.Errorf("the connection to %s broke: %w", s.address, err)
}

// Close closes the connection without a closing handshake.
func (s *Stream) Close() { s.ws.CloseNow() }
