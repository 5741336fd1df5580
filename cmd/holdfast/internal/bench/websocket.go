package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"

	"github.com/coder/websocket"

	"holdfast/wire"
)

type wsConn struct {
	webConn
	ws *websocket.Conn
}

func dialWebSocket(ctx context.Context, c *Config) (*wsConn, error) {
	g, err := dialWebConn(ctx, c)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Session.Timeout)
	defer cancel()
	nc := &batchingConn{Conn: g.nc}
	dialled := func(context.Context, string, string) (net.Conn, error) { return nc, nil }
	ws, _, err := websocket.Dial(ctx, c.URL.String()+"/v1/ws", &websocket.DialOptions{Host: g.host, HTTPHeader: g.header, HTTPClient: &http.Client{
		Transport:     &http.Transport{DialContext: dialled, DialTLSContext: dialled},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}})
	if err != nil {
		nc.Close()
		return nil, err
	}
	nc.out = bufio.NewWriterSize(g.nc, 16<<10)
	return &wsConn{g, ws}, nil
}

func (c *wsConn) Close() error { return c.ws.CloseNow() }

func (c *wsConn) Queue(r *wire.Request) {
	c.body = fmt.Appendf(c.body[:0], `{"op":"%s","id":%d`, opNames[r.Op], r.ID)
	if r.Op != wire.OpPing {
		c.body = appendJSONFields(append(c.body, ','), r)
	}
	c.ws.Write(context.Background(), websocket.MessageText, append(c.body, '}')) // Next reports a failure
}

func (c *wsConn) Next(r *wire.Reply) error {
	var res jsonResponse
	_, text, err := c.ws.Read(context.Background())
	if err == nil {
		err = json.Unmarshal(text, &res)
	}
	*r = res.toReply()
	return err
}

// batchingConn buffers writes until the next read, so that requests are batched like the responses
// that trigger them. Once out is set, it is not safe for concurrent use.
type batchingConn struct {
	net.Conn
	out *bufio.Writer
}

func (c *batchingConn) Write(p []byte) (int, error) {
	if c.out == nil {
		return c.Conn.Write(p)
	}
	return c.out.Write(p)
}

func (c *batchingConn) Read(p []byte) (int, error) {
	if c.out != nil {
		if err := c.out.Flush(); err != nil {
			return 0, err
		}
	}
	return c.Conn.Read(p)
}
