package web

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

const (
	forwardDialTimeout = 2 * time.Second
	forwardIdleConns   = 64 // kept for the next requests
)

func newForwarding(secure func() *tls.Config, maxWait time.Duration) *http.Transport {
	dialer := &net.Dialer{Timeout: forwardDialTimeout}
	return &http.Transport{
		Proxy:       nil, // what the environment says about those is for the way out
		DialContext: dialer.DialContext,
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			cfg := &tls.Config{}
			if secure != nil {
				cfg = secure() // as of now: certificates may have been renewed
			}
			nc, err := (&tls.Dialer{NetDialer: dialer, Config: cfg}).DialContext(ctx, network, addr)
			if err != nil {
				return nil, &net.OpError{Op: "dial", Net: network, Err: err} // a failed handshake too: nothing was asked
			}
			return nc, nil
		},
		DisableCompression:  true, // the answer passes as it is
		MaxIdleConnsPerHost: forwardIdleConns,
		IdleConnTimeout:     idleTimeout / 2, // before the other side's, which would lose a request
		// Of a request that is not safe to repeat none is: one that breaks is answered 503.
		ResponseHeaderTimeout: params.BodyTimeout + maxWait + writeSlack,
	}
}

// forwards reports whether a standby proxies r instead of redirecting it. It always does for a
// page of a trusted origin, whose browser would follow a redirect with "Origin: null".
func (s *Server) forwards(r *http.Request) bool {
	return (s.cfg.Standby == Forward || s.allowsCORS(r)) && len(s.secrets()) > 0
}

func (s *Server) secrets() []string {
	if s.cfg.Secrets == nil {
		return nil
	}
	return s.cfg.Secrets()
}

// nearest is the address by which this node reaches the active: one of its own
// machine only if there is no other. Nil if there is none.
func (s *Server) nearest(r *http.Request, at node.ActiveNode) *url.URL {
	targets := s.targets(r, at)
	for _, u := range targets {
		if !isLoopback(hostName(u.Hostname())) {
			return u
		}
	}
	if len(targets) > 0 {
		return targets[0]
	}
	return nil
}

// forward answers what the active at target answers. Host and Origin were
// checked here, and the client's address is known here alone, so the request
// carries a mark that the active believes.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, name string, target *url.URL) {
	// What does not wait is done also for a client that does not stay for the answer, as where it is served.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(r.Context()))
	defer cancel(nil)
	defer context.AfterFunc(s.polls, func() { cancel(nil) })()
	defer s.onLoss(name, func() { cancel(errLost) })()
	if r.URL.Path == acquirePath {
		gone := func() { cancel(errHungUp) }
		defer context.AfterFunc(r.Context(), gone)()
		if c, ok := r.Context().Value(connKey{}).(*admitted); ok {
			defer onHangup(c.Conn, gone)() // see attempt.missed; the active sees this node's connection alone
		}
	}
	remote := s.remote(r)
	proxy := &httputil.ReverseProxy{
		Transport:     s.forwarding,
		FlushInterval: -1,
		Rewrite: func(pr *httputil.ProxyRequest) {
			pr.Out.URL.Scheme, pr.Out.URL.Host, pr.Out.Host = target.Scheme, target.Host, target.Host
			pr.Out.URL.RawQuery = pr.In.URL.RawQuery // as it came, for the active to judge
			pr.Out.Header.Del("Expect")              // this node says 100 Continue itself, once it reads the body
			pr.Out.Header.Set(markHeader, newMark(s.secrets()[0], time.Now(), r, remote))
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			setSecureHeaders(w.Header())
			if context.Cause(ctx) == errHungUp {
				err = errHungUp
			}
			reply.Send(w, r, s.unforwarded(name, err))
		},
	}
	clear(w.Header()) // the answer's are the active's
	s.setCORSHeaders(w.Header(), r)
	proxy.ServeHTTP(w, r.WithContext(ctx))
}

// Why a forwarded request is given up.
var (
	errHungUp = errors.New("the client is gone")
	errLost   = errors.New("the active is lost")
)

// forwardLook is the time between two looks whether the active that was asked is heard
// still. After two in vain it is taken for lost: one may fall on a pause of this process.
const forwardLook = time.Second

// onLoss calls lost once this node does not hear the named one any more. From a machine that
// has vanished no word comes, and TCP waits for minutes. stop ends this, and waits until it has ended.
func (s *Server) onLoss(name string, lost func()) (stop func()) {
	over, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		every := time.NewTicker(forwardLook)
		defer every.Stop()
		for missed := 0; missed < 2; {
			select {
			case <-over:
				return
			case <-every.C:
			}
			if missed++; !slices.ContainsFunc(s.members(), func(m node.Member) bool { return m.Name == name && !m.Alive }) {
				missed = 0
			}
		}
		lost()
	}()
	return func() {
		close(over)
		<-ended
	}
}

// unforwarded answers for a request that the active did not.
func (s *Server) unforwarded(name string, err error) *reply.Response {
	op, isOp := errors.AsType[*net.OpError](err)
	switch {
	case s.polls.Err() != nil:
		return reply.Stopping()
	case err == errHungUp:
		return hungUp()
	case isOp && op.Op == "dial":
		return reply.Fail(reply.NoActive, "the active node, "+name+", is unreachable from here: retry")
	}
	return reply.Fail(reply.Unavailable, "the active node, "+name+", did not respond: the outcome is unknown")
}

// A mark is what a node puts on a request that it forwards, in the header
// Holdfast-Forwarded: base64 (for URLs, unpadded) of
//
//	version u8 = 1 | time i64, milliseconds since 1970 | nonce, 16 bytes |
//	the client's address, to the end but for | mac, 32 bytes
//	mac = HMAC-SHA256(secret, "holdfast forward 1\n" | method "\n" | path and query "\n" | what stands before the mac)
//
// It says that a node of the cluster has checked Host and Origin, from where the
// request came, and that it has made its one hop. It gives no right: who asks is
// judged by the client's own auth token. So one that is seen and sent again
// gains nothing but a false address, for that path and query, within markBound.
const (
	markHeader  = "Holdfast-Forwarded"
	markVersion = 1
	markLabel   = "holdfast forward 1\n"

	markNonce  = 16
	markFixed  = 1 + 8 + markNonce
	maxAddress = 128 // bytes of an address

	// markBound is how old or how far ahead a mark may be: clocks of peers may
	// differ by an hour, and it has to get here.
	markBound = time.Hour + 5*time.Minute
)

var markEncoding = base64.RawURLEncoding.Strict()

func newMark(secret string, now time.Time, r *http.Request, remote string) string {
	b := binary.BigEndian.AppendUint64([]byte{markVersion}, uint64(now.UnixMilli()))
	var nonce [markNonce]byte
	rand.Read(nonce[:]) // never fails
	b = append(append(b, nonce[:]...), remote[:min(len(remote), maxAddress)]...)
	return markEncoding.EncodeToString(append(b, markMAC(secret, r, b)...))
}

func markMAC(secret string, r *http.Request, b []byte) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	io.WriteString(h, markLabel+r.Method+"\n"+r.URL.RequestURI()+"\n")
	h.Write(b)
	return h.Sum(nil)
}

// readMark returns the client's address from a mark, and whether a node made it
// for r with one of the secrets, lately.
func readMark(secrets []string, now time.Time, r *http.Request, text string) (remote string, ok bool) {
	const longest = markFixed + maxAddress + sha256.Size
	if len(text) > markEncoding.EncodedLen(longest) {
		return "", false
	}
	b, err := markEncoding.DecodeString(text)
	if err != nil || len(b) < markFixed+sha256.Size || b[0] != markVersion {
		return "", false
	}
	b, mac := b[:len(b)-sha256.Size], b[len(b)-sha256.Size:]
	fits := 0
	for _, secret := range secrets {
		fits |= subtle.ConstantTimeCompare(mac, markMAC(secret, r, b))
	}
	made := time.UnixMilli(int64(binary.BigEndian.Uint64(b[1:9])))
	return string(b[markFixed:]), fits == 1 && now.Sub(made).Abs() <= markBound
}

type forwardedKey struct{}

// forwardedFrom returns the client's address of a request that another node forwarded.
func forwardedFrom(r *http.Request) (remote string, forwarded bool) {
	remote, forwarded = r.Context().Value(forwardedKey{}).(string)
	return remote, forwarded
}

// checkMark believes the mark of a forwarded request, or refuses it.
func (s *Server) checkMark(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		marks := r.Header.Values(markHeader)
		if len(marks) == 0 {
			next.ServeHTTP(w, r)
			return
		}
		remote, ok := readMark(s.secrets(), time.Now(), r, marks[0])
		if !ok || len(marks) > 1 {
			s.deny(r, node.Denial{Kind: node.Unauthenticated, Reason: "invalid signature of a forwarded request"})
			reply.Send(w, r, reply.Fail(reply.Unauthenticated, "the header "+markHeader+" has no valid signature: the cluster secrets differ, or the clocks are too far apart").
				With("WWW-Authenticate", markHeader))
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), forwardedKey{}, remote)))
	})
}
