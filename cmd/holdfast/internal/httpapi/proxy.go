package httpapi

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/net/http/httpproxy"

	"holdfast/internal/clientside/lookup"
)

const (
	// ProxyFromEnv is the proxy setting that selects the standard variables.
	ProxyFromEnv = "env"

	// proxyTimeout limits connecting to a proxy and through it.
	proxyTimeout          = 5 * time.Second
	maxProxyResponseBytes = 64 << 10
)

// Proxy selects the outbound proxy for a URL. The zero value selects none.
type Proxy struct {
	setting string                   // a URL, ProxyFromEnv or ""
	getenv  func(name string) string // for the standard variables
}

// NewProxy returns the Proxy for a setting: a URL, ProxyFromEnv, or "" for none. No error of a Proxy
// contains its credentials.
func NewProxy(setting string, getenv func(name string) string) (Proxy, error) {
	var err error
	if setting != "" && setting != ProxyFromEnv {
		_, err = parseProxyURL(setting)
	}
	return Proxy{setting, getenv}, err
}

// standardVariable returns the standard variable that names a proxy for u, or "" if there is none or
// NO_PROXY exempts u.
func (p Proxy) standardVariable(u *url.URL) string {
	if p.getenv == nil {
		return ""
	}
	// The library only matches NO_PROXY here, because it would silently ignore an invalid proxy.
	rules := httpproxy.Config{HTTPProxy: "proxy", HTTPSProxy: "proxy", NoProxy: cmp.Or(p.getenv("NO_PROXY"), p.getenv("no_proxy"))}
	if proxy, _ := rules.ProxyFunc()(u); proxy == nil {
		return ""
	}
	for _, name := range []string{strings.ToUpper(u.Scheme) + "_PROXY", u.Scheme + "_proxy"} {
		if p.getenv(name) != "" {
			return name
		}
	}
	return ""
}

// isUsedFor reports whether connections to u go through a proxy.
func (p Proxy) isUsedFor(u *url.URL) bool {
	return p.setting != "" && (p.setting != ProxyFromEnv || p.standardVariable(u) != "")
}

// adviseOnFailure adds a hint to a failed direct connection to u, if a standard variable names a proxy.
func (p Proxy) adviseOnFailure(u *url.URL, err error) error {
	if name := p.standardVariable(u); name != "" && p.setting == "" && !errors.As(err, new(*tls.CertificateVerificationError)) {
		return fmt.Errorf("%w (%s is set, but is used only with --proxy %s)", err, name, ProxyFromEnv)
	}
	return err
}

func parseProxyURL(text string) (*url.URL, error) {
	hasScheme := strings.Contains(text, "://")
	if !hasScheme {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "" || len(u.Path) > 1 || u.RawQuery+u.Fragment != "" || (!hasScheme && u.Port() == ""):
		return nil, fmt.Errorf("give http://[USER:PASSWORD@]HOST:PORT, with special characters percent-encoded, or %q for HTTPS_PROXY and NO_PROXY", ProxyFromEnv)
	case defaultPorts[u.Scheme] == "":
		return nil, errors.New("only http:// and https:// proxies are supported")
	}
	u.Host = hostPort(u)
	return u, nil
}

func hostPort(u *url.URL) string {
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPorts[u.Scheme]))
}

// proxyError is a failure to connect through a proxy. It wraps nothing, because advice on its cause
// would be about the nodes.
type proxyError struct {
	text   string
	denied bool
}

func (e *proxyError) Error() string        { return e.text }
func (e *proxyError) Is(target error) bool { return e.denied && target == fs.ErrPermission }

// Dial connects to u's host through the proxy, which resolves the name. It uses CONNECT for plain HTTP
// too, because a proxy would otherwise drop the headers of a WebSocket. isUsedFor(u) must be true.
func (p Proxy) Dial(ctx context.Context, u *url.URL) (net.Conn, error) {
	setting, source := p.setting, "--proxy"
	if setting == ProxyFromEnv {
		source = p.standardVariable(u)
		setting = p.getenv(source)
	}
	proxy, err := parseProxyURL(setting)
	if err != nil {
		return nil, &proxyError{text: fmt.Sprintf("%s: %v", source, err)}
	}
	ctx, cancel := lookup.WithTimeout(ctx, proxyTimeout)
	defer cancel()
	nc, status, err := connectThrough(ctx, proxy, hostPort(u))
	if err == nil && status/100 == 2 {
		return nc, nil
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	reason := fmt.Sprintf("%d %s", status, http.StatusText(status))
	denied := status == http.StatusProxyAuthRequired || status == http.StatusUnauthorized
	switch {
	case err != nil && ctx.Err() != nil:
		reason = errNoAnswer.Error()
	case err != nil:
		reason = err.Error()
	case denied && proxy.User == nil:
		reason += ": put a user and password into its URL"
	case denied:
		reason += ": it does not accept the user and password"
	case status == http.StatusForbidden:
		reason += ": it does not allow this client to CONNECT to that host and port"
	case status >= http.StatusInternalServerError:
		reason += ": it cannot reach that host"
	default:
		reason += " to CONNECT: is this an outbound proxy?"
	}
	return nil, &proxyError{fmt.Sprintf("proxy %s: %s", proxy.Host, reason), denied}
}

// connectThrough sends a CONNECT request for addr. It returns a connection only with a status of 2xx.
func connectThrough(ctx context.Context, proxy *url.URL, addr string) (_ net.Conn, status int, err error) {
	dial := new(net.Dialer).DialContext
	if proxy.Scheme == "https" {
		dial = new(tls.Dialer).DialContext
	}
	nc, err := dial(ctx, "tcp", proxy.Host)
	if err != nil {
		return nil, 0, err
	}
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: addr}, Host: addr, Header: http.Header{}}
	if user := proxy.User; user != nil {
		password, _ := user.Password()
		req.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err = req.Write(nc); err == nil {
		status, err = readFinalStatus(nc, req)
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil || status/100 != 2 {
		nc.Close()
		return nil, status, err
	}
	return nc, status, nil
}

// readFinalStatus reads the response to a CONNECT request, skipping interim (1xx) ones. It may read
// ahead: nothing follows the final response, because the client speaks first.
func readFinalStatus(nc net.Conn, req *http.Request) (int, error) {
	in := bufio.NewReader(io.LimitReader(nc, maxProxyResponseBytes))
	for {
		resp, err := http.ReadResponse(in, req)
		if err != nil {
			return 0, err
		}
		if resp.StatusCode/100 != 1 || resp.StatusCode == http.StatusSwitchingProtocols { // no HTTP follows a 101
			return resp.StatusCode, nil
		}
	}
}
