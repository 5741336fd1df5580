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
)

// silence is how long a node that is watched may say nothing: it tells its
// figures every second.
const silence = 6 * time.Second

// Watch says what to be told.
type Watch struct {
	Prefix string   // of keys
	Types  []string // empty: all
}

// Stream is what a node tells as it happens.
type Stream struct {
	ws *websocket.Conn
	at string
}

// Watch lets the node at base tell what happens.
func (c *Client) Watch(ctx context.Context, base url.URL, what Watch) (*Stream, error) {
	if !c.permits(base) {
		return nil, fmt.Errorf("%s: not asked, %w", base.String(), c.refusal(base))
	}
	dialing, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	ws, resp, err := websocket.Dial(dialing, base.String()+"/v1/ws", &websocket.DialOptions{
		HTTPClient: c.http, HTTPHeader: c.header(), Subprotocols: []string{"holdfast.v1"},
	})
	if err != nil {
		return nil, refusedUpgrade(base, resp, err)
	}
	ws.SetReadLimit(1 << 20)
	s := &Stream{ws: ws, at: base.String()}
	if err := s.subscribe(dialing, what); err != nil {
		s.Close()
		return nil, at(base, err)
	}
	return s, nil
}

func refusedUpgrade(base url.URL, resp *http.Response, err error) error {
	if resp == nil || resp.StatusCode == http.StatusSwitchingProtocols {
		return at(base, err)
	}
	problem := &Problem{Status: resp.StatusCode, From: base.String()}
	if json.NewDecoder(resp.Body).Decode(problem) != nil || problem.Detail == "" { // its first KiB, as the library keeps it
		problem.Detail = fmt.Sprintf("answers %s to a WebSocket: a proxy must pass Connection and Upgrade on", resp.Status)
	}
	return problem
}

func (s *Stream) subscribe(ctx context.Context, what Watch) error {
	message := map[string]any{"op": "watch", "id": 1, "prefix": what.Prefix}
	if len(what.Types) > 0 {
		message["types"] = what.Types
	}
	text, err := json.Marshal(message)
	if err != nil {
		return err
	}
	if err := s.ws.Write(ctx, websocket.MessageText, text); err != nil {
		return err
	}
	// Success has no answer of its own: what is heard first, if not an error, shows that the node agrees.
	return s.ws.Write(ctx, websocket.MessageText, []byte(`{"op":"ping","id":2}`))
}

// Next waits for the next message; the first comes at once, be it without a "push". A *Problem is the node's refusal to be watched so.
func (s *Stream) Next(ctx context.Context) (json.RawMessage, error) {
	reading, cancel := context.WithTimeoutCause(ctx, silence, fmt.Errorf("no message for %v", silence))
	defer cancel()
	_, text, err := s.ws.Read(reading)
	if err != nil {
		if ctx.Err() == nil && reading.Err() != nil {
			err = context.Cause(reading)
		}
		return nil, s.ended(err)
	}
	var refused struct{ Status, Code, Detail string }
	if err := json.Unmarshal(text, &refused); err != nil {
		return nil, fmt.Errorf("%s: read a message: %w", s.at, err)
	}
	if refused.Status == "error" {
		return nil, &Problem{Code: refused.Code, Detail: refused.Detail, From: s.at}
	}
	return text, nil
}

func (s *Stream) ended(err error) error {
	var closed websocket.CloseError
	switch {
	case errors.As(err, &closed) && closed.Reason != "":
		return fmt.Errorf("%s closed the connection: %s", s.at, closed.Reason)
	case errors.As(err, &closed):
		return fmt.Errorf("%s closed the connection: %v", s.at, closed.Code)
	case errors.Is(err, io.EOF):
		err = errors.New("unexpected EOF")
	}
	return fmt.Errorf("the connection to %s broke: %w", s.at, err)
}

// Close ends the connection without waiting for the node.
func (s *Stream) Close() { s.ws.CloseNow() }
