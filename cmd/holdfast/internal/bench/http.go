package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"holdfast/wire"
)

// httpConn is the HTTP transport. It has at most one request in flight.
type httpConn struct {
	webConn
	url       *url.URL
	rw        *bufio.ReadWriter
	pendingID uint32
}

func dialHTTP(ctx context.Context, c *Config) (*httpConn, error) {
	g, err := dialWebConn(ctx, c)
	return &httpConn{webConn: g, url: c.URL, rw: bufio.NewReadWriter(bufio.NewReader(g.nc), bufio.NewWriter(g.nc))}, err
}

func (c *httpConn) Close() error { return c.nc.Close() }

func (c *httpConn) Queue(r *wire.Request) {
	c.pendingID, c.body = r.ID, append(appendJSONFields(append(c.body[:0], '{'), r), '}')
	c.writeRequest(http.MethodPost, "/v1/"+opNames[r.Op], c.body)
}

func (c *httpConn) writeRequest(method, path string, body []byte) {
	fmt.Fprintf(c.rw, "%s %s%s HTTP/1.1\r\nHost: %s\r\n", method, c.url.EscapedPath(), path, c.host)
	c.header.Write(c.rw)
	fmt.Fprintf(c.rw, "Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

func (c *httpConn) readResponse() (res jsonResponse, err error) {
	if err := c.rw.Flush(); err != nil {
		return res, err
	}
	response, err := http.ReadResponse(c.rw.Reader, nil)
	if err != nil {
		return res, err
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	if err == nil && json.Unmarshal(body, &res) != nil {
		err = fmt.Errorf("%s without JSON: is this the HTTP port of a node?", response.Status)
	}
	return res, err
}

func (c *httpConn) Next(r *wire.Reply) error {
	res, err := c.readResponse()
	res.ID = c.pendingID
	*r = res.toReply()
	return err
}
