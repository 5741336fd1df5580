package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"net/url"
)

// tlsRequiredBodies are the responses of Go and nginx to plain HTTP on a TLS port.
var tlsRequiredBodies = []string{"Client sent an HTTP request to an HTTPS server", "plain HTTP request was sent to HTTPS port"}

const (
	adviceLogin   = "if an ingress needs a login, give valid headers with --headers-file"
	adviceUpgrade = "a proxy on the way must pass the headers Connection and Upgrade on"
)

// newProblem describes a response that is not the expected one. It may come from a node, from an
// ingress in front of it, or from another program.
func newProblem(base url.URL, resp *http.Response, body []byte) *Problem {
	problem := &Problem{Status: resp.StatusCode, From: base.String(), NeedsCertificate: resp.Header.Get("WWW-Authenticate") == "TLS-Client-Certificate"}
	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	switch {
	case kind != "application/problem+json" || json.Unmarshal(body, problem) != nil || problem.Detail == "":
		problem.Code, problem.Detail = "", resp.Status+describeForeignResponse(resp, body)
	case problem.Status == http.StatusUpgradeRequired:
		problem.Detail = "the node did not get a request for a WebSocket: " + adviceUpgrade
	}
	return problem
}

// describeForeignResponse returns the text that follows the status of a response that is not from the HTTP API.
func describeForeignResponse(resp *http.Response, body []byte) string {
	if bytes.HasPrefix(body, []byte("This port speaks Holdfast's native protocol")) {
		return ": this is the native port: give it to --addr without a scheme, or give the HTTP port (7621 by default)"
	}
	for _, text := range tlsRequiredBodies {
		if bytes.Contains(body, []byte(text)) {
			return ": this port requires TLS: write https:// before its address"
		}
	}
	switch resp.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden:
		return ", not from Holdfast: " + adviceLogin
	case http.StatusProxyAuthRequired:
		return ": an outbound proxy needs a login: give its URL with --proxy"
	case http.StatusNotFound:
		return ", not from Holdfast: check the URL's host, port and base path"
	case http.StatusTooManyRequests:
		return ", not from Holdfast: an ingress limits the requests or connections of this client"
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return ": if this is a proxy, it reaches no active node; ask the nodes directly"
	}
	if to, err := resp.Location(); err == nil {
		if isAPIRedirect(resp) {
			base := redirectBase(to)
			return fmt.Sprintf(", to %s: use that address", base.String())
		}
		to = &url.URL{Scheme: to.Scheme, Host: to.Host, Path: to.Path} // the query of a login can hold secrets
		return fmt.Sprintf(", to %s: %s", to, adviceLogin)
	}
	return ", but not as Holdfast responds: is this the HTTP port of a node?"
}
