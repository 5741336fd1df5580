package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast/internal/base/membership"
	"holdfast/internal/clientside/connenv"
	"holdfast/internal/clientside/lookup"
)

const (
	maxRedirects     = 3
	maxResponseBytes = 32 << 20 // a page of 1,000 keys of 1 KiB takes about 2 MiB
)

const adviceDeadRedirect = "if that node is running, give an address of it that this machine can reach, or set HOLDFAST_HTTP_STANDBY=forward on the nodes"

// request is an API request that can be sent to any node.
type request struct {
	method string
	path   string // including the query
	body   []byte // JSON; nil for no body
	node   string // the node to respond, if the address can forward to it; "" = any
}

// Get sends a GET request to the active node and decodes the response into out.
func (c *Client) Get(ctx context.Context, path string, query url.Values, out any) error {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return c.sendToActive(ctx, request{method: http.MethodGet, path: path}, out)
}

// Post sends a POST request to the active node. It returns an *UnknownOutcomeError if the request
// got no response, or if one try may have been executed and no later one succeeds.
func (c *Client) Post(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return c.sendToActive(ctx, request{method: http.MethodPost, path: path, body: body}, out)
}

// GetAt sends a GET request to the node at base, without following redirects.
func (c *Client) GetAt(ctx context.Context, base url.URL, path string, out any) error {
	return c.GetFrom(ctx, &NodeView{Base: base}, path, out)
}

// GetFrom is like GetAt, but asks for the node with at's name, in case its address is that of a
// proxy or another node.
func (c *Client) GetFrom(ctx context.Context, at *NodeView, path string, out any) error {
	if !c.isAllowed(at.Base) {
		return fmt.Errorf("%s: not asked, %w", at.Base.String(), c.whyNotAllowed(at.Base))
	}
	for attempt := 1; ; attempt++ {
		res, err := c.send(ctx, at.Base, request{method: http.MethodGet, path: path, node: at.Name})
		if err == nil && res.location != nil {
			to := redirectBase(res.location)
			return &Problem{From: at.Base.String(), Detail: fmt.Sprintf("redirects to %s: use that address", to.String())}
		} else if err == nil {
			return res.decodeInto(out)
		}
		if attempt == maxProxyAttempts || !isProxyFailure(err) {
			return err
		}
	}
}

// sendToActive tries each address until one leads to the active node. While nodes respond but none
// is active, it retries for up to ActiveTimeout.
func (c *Client) sendToActive(ctx context.Context, r request, out any) error {
	deadline := time.Now().Add(c.AtDistance(c.cfg.ActiveTimeout))
	var unknown error // set once a try may have been executed, which a later refusal does not rule out
	for {
		noActive := &NoActiveError{}
		for _, base := range c.basesInOrder() {
			err := c.sendWithRedirects(ctx, base, r, out)
			var refused *Problem
			answered := errors.As(err, &refused)
			switch {
			case err == nil:
				return nil
			case ctx.Err() != nil, answered && !refused.IsRetryable():
				return cmp.Or(unknown, err)
			case r.method != http.MethodGet && !answered && !isDialError(err):
				return &UnknownOutcomeError{err}
			case r.method != http.MethodGet && answered && (refused.Code == "unavailable" || refused.Code == ""):
				unknown = &UnknownOutcomeError{err}
			}
			noActive.AnyResponded = noActive.AnyResponded || answered
			// A redirect and a listed address may lead to the same node.
			if !slices.ContainsFunc(noActive.Errs, func(other error) bool { return other.Error() == err.Error() }) {
				noActive.Errs = append(noActive.Errs, err)
			}
		}
		if !noActive.AnyResponded || time.Now().After(deadline) || !sleep(ctx, retryPause) {
			return cmp.Or(unknown, error(noActive))
		}
	}
}

// sendWithRedirects sends r to base and follows up to maxRedirects permitted redirects.
func (c *Client) sendWithRedirects(ctx context.Context, base url.URL, r request, out any) error {
	for hop := 0; ; hop++ {
		res, err := c.send(ctx, base, r)
		if hop > 0 && isDialError(err) {
			return fmt.Errorf("redirected to %w (%s)", err, adviceDeadRedirect)
		}
		if err != nil {
			return err
		}
		if res.location == nil {
			c.moveToFront(base)
			return res.decodeInto(out)
		}
		to := redirectBase(res.location)
		if hop == maxRedirects {
			return &Problem{Code: "no-active", From: base.String(), Detail: fmt.Sprintf("redirects once more, to %s", to.String())}
		}
		if err := c.checkRedirect(ctx, base, to); err != nil {
			return err
		}
		base = to
	}
}

// redirectBase returns the base URL of a redirect's target.
func redirectBase(location *url.URL) url.URL {
	to := baseURL(location)
	to.Path = to.Path[:max(0, strings.LastIndex(to.Path, "/v1/"))]
	return to
}

// checkRedirect returns an error if a redirect must not be followed, and learns the cluster ID to
// expect at its target. Before it rejects an unknown address, it fetches the cluster's addresses from
// the redirecting node.
func (c *Client) checkRedirect(ctx context.Context, from, to url.URL) error {
	if c.isConfigured(to) {
		return nil
	}
	if err := c.refreshClusterID(ctx, from); err != nil || c.isAllowed(to) {
		return err
	}
	var view membership.View
	if err := c.GetAt(ctx, from, "/v1/cluster", &view); err != nil {
		return err
	}
	c.LearnAddresses(&view)
	if c.isAllowed(to) {
		return nil
	}
	return &Problem{Code: "bad-redirect", From: from.String(), Detail: fmt.Sprintf("redirects to %s: not followed, %v", to.String(), c.whyNotAllowed(to))}
}

// errClearTextElsewhere means that the user has named only loopback, and the cluster another host.
var errClearTextElsewhere = errors.New("as it would send the auth token in clear text; " + connenv.AllowByVariable)

// whyNotAllowed explains why requests may not be sent to base.
func (c *Client) whyNotAllowed(base url.URL) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasHTTP := slices.ContainsFunc(c.cfg.Bases, func(configured *url.URL) bool { return configured.Scheme == "http" })
	switch {
	case c.isBehindTunnelLocked(base):
		return fmt.Errorf("%w: if it is right, add it to the addresses", connenv.ErrBehindTunnel)
	case c.isTLSDowngrade(base) && hasHTTP:
		return errClearTextElsewhere
	case c.isTLSDowngrade(base):
		return errors.New("as it would send the auth token in clear text: only https addresses were named")
	}
	return errors.New("as neither the user nor the cluster names that host: if it is right, add it to the addresses")
}

// response is a node's successful response or redirect.
type response struct {
	location *url.URL // the redirect target; nil if this is not a redirect
	body     []byte
}

func (r *response) decodeInto(out any) error {
	if out == nil {
		return nil
	}
	return Decode(r.body, out)
}

// decodeOptions are those of json.Unmarshal, without its separate pass to check the syntax.
var decodeOptions = jsonv2.JoinOptions(json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))

// Decode decodes a node's response, or a part of one, into out.
func Decode(text []byte, out any) error {
	if err := jsonv2.Unmarshal(text, out, decodeOptions); err != nil {
		return fmt.Errorf("read the answer: %w", err)
	}
	return nil
}

// send sends r to one node, without retries or redirects, unless that is in another cluster.
func (c *Client) send(ctx context.Context, base url.URL, r request) (*response, error) {
	if err := c.checkClusterID(ctx, base); err != nil {
		return nil, err
	}
	return c.exchange(ctx, base, r)
}

// exchange makes one HTTP request.
func (c *Client) exchange(ctx context.Context, base url.URL, r request) (*response, error) {
	ctx, cancel := lookup.WithTimeout(ctx, responseTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, r.method, base.String()+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.Header = c.requestHeader(r.node)
	if r.body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", base.String(), c.cfg.explainNoResponse(base, err))
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes+1))
	if err == nil && len(body) > maxResponseBytes {
		err = fmt.Errorf("the answer has more than %d bytes", maxResponseBytes)
	}
	if err != nil {
		return nil, wrapWithAddress(base, err)
	}
	res, err := parseResponse(base, resp, body)
	var refused *Problem
	if errors.As(err, &refused) && refused.Code == "unauthenticated" && !refused.NeedsCertificate && c.cfg.AuthToken() == "" {
		refused.Detail = "this node asks for an auth token" // the node's own text is about HTTP headers, which CLI users do not set
	}
	return res, err
}

func parseResponse(base url.URL, resp *http.Response, body []byte) (*response, error) {
	if isAPIRedirect(resp) {
		location, err := resp.Location()
		return &response{location: location}, err
	}
	if kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")); resp.StatusCode/100 == 2 && kind == "application/json" {
		return &response{body: body}, nil
	}
	return nil, newProblem(base, resp, body)
}

// isAPIRedirect reports whether resp redirects to the same route elsewhere, and not to a login page.
func isAPIRedirect(resp *http.Response) bool {
	to, err := resp.Location()
	asked := resp.Request.URL.Path
	return resp.StatusCode/100 == 3 && err == nil && strings.HasSuffix(to.Path, asked[max(0, strings.LastIndex(asked, "/v1/")):])
}
