package web

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// requireActive is middleware that serves a request if this node is active, and otherwise redirects
// or forwards it. It does not parse the body: validation is up to the active node.
func (s *Server) requireActive(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if at := s.activeNode(); !at.Here {
			s.sendToActive(w, r, at)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// requireActiveUnlessLocal is like requireActive for views, and waits until the node knows that it
// is active. Any node serves a view that has local=1.
func (s *Server) requireActiveUnlessLocal(next http.Handler) http.Handler {
	active := s.requireActive(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if wantsLocal(r) {
			next.ServeHTTP(w, r)
			return
		}
		_ = s.node.AwaitReadable(r.Context()) // after an error the node is not active, or confirmRead fails too
		active.ServeHTTP(w, r)
	})
}

// wantsLocal reports whether the query has local=1. An invalid query is left to the active node to refuse.
func wantsLocal(r *http.Request) bool {
	fields, _ := params.AppendQuery(nil, r.URL.RawQuery)
	return slices.ContainsFunc(fields, func(f params.Field) bool {
		local, _ := params.Bool(f.Value)
		return f.Name == "local" && local
	})
}

// sendToActive handles a request on a node that is not active, by forwarding or redirecting it.
func (s *Server) sendToActive(w http.ResponseWriter, r *http.Request, at node.ActiveNode) {
	if s.shouldForward(r) && s.canForward(r) {
		if target := s.forwardTarget(at); target != nil {
			s.forwardRequest(w, r, at.Name, target)
			return
		}
	}
	if r.ContentLength != 0 {
		// Otherwise net/http would read the whole body before sending the response.
		w.Header().Set("Connection", "close")
	}
	reply.Send(w, r, s.redirectResponse(r, at))
}

// movedResponse is the response of a node that lost its role while it handled r. A forwarding node
// has consumed the body by now, so it can only ask the client to retry.
func (s *Server) movedResponse(r *http.Request) *reply.Response {
	if s.shouldForward(r) {
		return reply.Moved()
	}
	return s.redirectResponse(r, s.activeNode())
}

type redirectBody struct {
	Status   string `json:"status"`
	Active   string `json:"active"`
	Location string `json:"location"`
}

// redirectResponse returns a 307 to the active node, or a 503 if it has no usable address. A
// request that was already forwarded also gets a 503, so that the client retries rather than takes
// a second hop. So does one for plain text that could not be forwarded.
func (s *Server) redirectResponse(r *http.Request, at node.ActiveNode) *reply.Response {
	if _, forwarded := forwardedFrom(r); forwarded {
		if at.Problem != "" && !at.Here {
			return reply.Fail(reply.NoActive, "the request was forwarded to a node that does not serve while "+at.Problem)
		}
		return reply.Fail(reply.NoActive, "the request was forwarded to a node that is not active: retry")
	}
	target := s.urlForClient(r, at)
	if target == "" {
		return reply.Fail(reply.NoActive, noActiveMessage(at))
	}
	if reply.WantsPlain(r) {
		return reply.Fail(reply.NoActive, "this node cannot forward the request to the active node, "+at.Name+": retry there")
	}
	s.node.NoteRedirect()
	location := target + s.cfg.BasePath + redirectURI(r, at.ClusterID)
	return (&reply.Response{Status: http.StatusTemporaryRedirect, Body: redirectBody{"moved", at.Name, location}}).With("Location", location)
}

// urlForClient returns the scheme and host at which r's client can reach another node, or "". It
// prefers an address with the host name that the client used for this node.
func (s *Server) urlForClient(r *http.Request, at node.ActiveNode) string {
	targets := s.usableURLs(r, at)
	if len(targets) == 0 {
		return ""
	}
	u := targets[max(0, slices.IndexFunc(targets, func(u *url.URL) bool { return sameHost(u.Hostname(), normalizeHost(r.Host)) }))]
	return u.Scheme + "://" + u.Host
}

func noActiveMessage(at node.ActiveNode) string {
	if at.Problem != "" {
		return "this node does not serve while " + at.Problem
	}
	switch {
	case at.Name == "" || at.Here:
		return "no active node is known: retry"
	case len(at.HTTP) == 0:
		return "the active node, " + at.Name + ", is unreachable from here: retry"
	}
	return fmt.Sprintf("the active node is %s, but it advertises no HTTP address other than this node's: check HOLDFAST_ADVERTISE_HTTP", at.Name)
}

// usableURLs returns the advertised addresses of another node that a request can be sent to. It
// omits wildcard addresses and those that lead back to this node: its own advertised addresses and
// the one in r's Host header.
func (s *Server) usableURLs(r *http.Request, at node.ActiveNode) (usable []*url.URL) {
	if at.Name == "" || at.Here {
		return nil
	}
	for _, text := range at.HTTP {
		u, err := url.Parse(text)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || isWildcard(u.Hostname()) {
			continue
		}
		if !s.ownEndpoints[endpointKey(u)] && !matchesHostHeader(u, r.Host) {
			usable = append(usable, u)
		}
	}
	return usable
}

// endpointKey returns u's normalized host and port, for comparing URLs.
func endpointKey(u *url.URL) string { return normalizeHost(u.Hostname()) + " " + portOf(u) }

func portOf(u *url.URL) string {
	if p := u.Port(); p != "" {
		return p
	}
	return map[string]string{"http": "80", "https": "443"}[u.Scheme]
}

// matchesHostHeader reports whether u has the same host and port as a Host header.
func matchesHostHeader(u *url.URL, host string) bool {
	came := &url.URL{Scheme: u.Scheme, Host: host}
	if portOf(u) != portOf(came) {
		return false
	}
	// Compare IPv4 addresses exactly: a cluster may run on 127.0.0.1, 127.0.0.2 and so on, with the
	// same ports.
	a, errA := netip.ParseAddr(normalizeHost(u.Hostname()))
	b, errB := netip.ParseAddr(normalizeHost(host))
	if errA == nil && errB == nil && a.Is4() && b.Is4() {
		return a == b
	}
	return sameHost(u.Hostname(), normalizeHost(host))
}

// sameHost reports whether two host names are equal, treating all loopback names as equal.
func sameHost(a, b string) bool {
	a, b = normalizeHost(a), normalizeHost(b)
	return a == b || (isLoopback(a) && isLoopback(b))
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || (err == nil && ip.Unmap().IsLoopback())
}

func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsUnspecified()
}
