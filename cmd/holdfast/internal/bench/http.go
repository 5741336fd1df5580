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

// httpConn has one request in flight.
type httpConn struct {
	gateway
	url *url.URL
	rw  *bufio.ReadWriter
	id  uint32
}

func dialHTTP(ctx context.Context, c *Config) (*httpConn, error) {
	g, err := dialGateway(ctx, c)
	return &httpConn{gateway: g, url: c.URL, rw: bufio.NewReadWriter(bufio.NewReader(g.nc), bufio.NewWriter(g.nc))}, err
}

func (c *httpConn) Close() error { return c.nc.Close() }

func (c *httpConn) Queue(r *wire.Request) {
	c.id, c.body = r.ID, append(appendFields(append(c.body[:0], '{'), r), '}')
	c.request(http.MethodPost, "/v1/"+opNames[r.Op], c.body)
}

func (c *httpConn) request(method, path string, body []byte) {
	fmt.Fprintf(c.rw, "%s %s%s HTTP/1.1\r\nHost: %s\r\n", method, c.url.EscapedPath(), path, c.url.Host)
	c.header.Write(c.rw)
	fmt.Fprintf(c.rw, "Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

func (c *httpConn) response() (res result, err error) {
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
	res, err := c.response()
	res.ID = c.id
	*r = res.reply()
	return err
}
