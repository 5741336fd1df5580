package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	maxHops        = 3
	maxAnswerBytes = 32 << 20 // a page of 1,000 keys of 1 KiB has some 2 MiB
)

// request is what is asked for, wherever it goes.
type request struct {
	method string
	path   string // with the query
	body   []byte // JSON; nil: none
}

// Get asks the active node for a view, and puts it into out.
func (c *Client) Get(ctx context.Context, path string, query url.Values, out any) error {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return c.ask(ctx, request{method: http.MethodGet, path: path}, out)
}

// Post asks the active node to do something. It is never asked twice: an
// *UnsureError says that nobody knows whether it was done.
func (c *Client) Post(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return c.ask(ctx, request{method: http.MethodPost, path: path, body: body}, out)
}

// GetAt asks one node about itself.
func (c *Client) GetAt(ctx context.Context, base url.URL, path string, out any) error {
	if !c.permits(base) {
		return fmt.Errorf("%s: not asked, %w", base.String(), c.refusal(base))
	}
	answer, err := c.send(ctx, base, request{method: http.MethodGet, path: path})
	if err != nil {
		return err
	}
	return answer.into(out)
}

// ask goes from address to address until one leads to the active.
func (c *Client) ask(ctx context.Context, r request, out any) error {
	until := time.Now().Add(c.cfg.Patience)
	for {
		none := &NoActiveError{}
		for _, base := range c.order() {
			err := c.follow(ctx, base, r, out)
			var refused *Problem
			switch answered := errors.As(err, &refused); {
			case err == nil, ctx.Err() != nil, answered && !refused.Passing():
				return err
			case r.method != http.MethodGet && !answered && !unsent(err):
				return &UnsureError{err}
			default:
				none.Answered = none.Answered || answered
			}
			none.Tries = append(none.Tries, err)
		}
		if !none.Answered || time.Now().After(until) || !pause(ctx, retryPause) {
			return none
		}
	}
}

// follow asks at base and goes where the node sends it.
func (c *Client) follow(ctx context.Context, base url.URL, r request, out any) error {
	for hop := 0; ; hop++ {
		answer, err := c.send(ctx, base, r)
		if err != nil {
			return err
		}
		if answer.location == nil {
			c.prefer(base)
			return answer.into(out)
		}
		to := baseURL(answer.location)
		to.Path = to.Path[:max(0, strings.LastIndex(to.Path, "/v1/"))]
		if hop == maxHops {
			return &Problem{Code: "no-active", From: base.String(), Detail: fmt.Sprintf("redirects once more, to %s", to.String())}
		}
		if err := c.check(ctx, base, to); err != nil {
			return err
		}
		base = to
	}
}

// check judges a redirect. The node that sent it is asked for the cluster's
// addresses before a new one is refused.
func (c *Client) check(ctx context.Context, from, to url.URL) error {
	if c.permits(to) {
		return nil
	}
	var view Cluster
	if err := c.GetAt(ctx, from, "/v1/cluster", &view); err != nil {
		return err
	}
	c.Learn(&view)
	if c.permits(to) {
		return nil
	}
	return &Problem{Code: "bad-redirect", From: from.String(), Detail: fmt.Sprintf("redirects to %s: not followed, %v", to.String(), c.refusal(to))}
}

// refusal says why requests don't go to base.
func (c *Client) refusal(base url.URL) error {
	if c.inTheClear(base) {
		return errors.New("as it would send the auth token in the clear: only https addresses were named")
	}
	return errors.New("as neither the user nor the cluster names that host: if it is right, add it to the addresses")
}

// answer is what a node said.
type answer struct {
	location *url.URL // of a redirect; nil: this is the answer itself
	body     []byte
}

func (a *answer) into(out any) error {
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(a.body, out); err != nil {
		return fmt.Errorf("read the answer: %w", err)
	}
	return nil
}

// send asks one node once.
func (c *Client) send(ctx context.Context, base url.URL, r request) (*answer, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.method, base.String()+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.Header = c.header()
	if r.body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, at(base, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerBytes+1))
	if err == nil && len(body) > maxAnswerBytes {
		err = fmt.Errorf("the answer has more than %d bytes", maxAnswerBytes)
	}
	if err != nil {
		return nil, at(base, err)
	}
	answer, err := judge(base, resp, body)
	var refused *Problem
	if errors.As(err, &refused) && refused.Code == "unauthenticated" && c.cfg.AuthToken == "" {
		refused.Detail = "this node asks for an auth token" // it tells programmers about headers
	}
	return answer, err
}

// wantsTLS is what a Go server says to HTTP without TLS on a port that has it.
var wantsTLS = []byte("Client sent an HTTP request to an HTTPS server")

func judge(base url.URL, resp *http.Response, body []byte) (*answer, error) {
	location, err := resp.Location()
	if resp.StatusCode/100 == 3 && err == nil {
		return &answer{location: location}, nil
	}
	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if resp.StatusCode/100 == 2 && kind == "application/json" {
		return &answer{body: body}, nil
	}
	problem := &Problem{Status: resp.StatusCode, From: base.String()}
	if kind != "application/problem+json" || json.Unmarshal(body, problem) != nil || problem.Detail == "" {
		problem.Detail = fmt.Sprintf("answers %s, but not as Holdfast does: is this the HTTP port of a node?", resp.Status)
		if http.StatusBadGateway <= resp.StatusCode && resp.StatusCode <= http.StatusGatewayTimeout {
			problem.Detail = resp.Status + ": if this is a proxy, it reaches no active node; ask the nodes directly"
		}
	}
	if bytes.HasPrefix(body, wantsTLS) {
		problem.Detail = "this port requires TLS: write https:// before its address"
	}
	return nil, problem
}
