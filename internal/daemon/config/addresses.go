package config

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"holdfast/internal/base/parse"
)

// nativeAddr and httpAddr are listen addresses. They differ in the default port.
type (
	nativeAddr string
	httpAddr   string
)

func (a *nativeAddr) Decode(text string) error {
	addr, err := parse.ListenAddr(text, parse.NativePort)
	*a = nativeAddr(addr)
	return err
}

func (a *httpAddr) Decode(text string) error {
	addr, err := parse.ListenAddr(text, parse.HTTPPort)
	*a = httpAddr(addr)
	return err
}

// splitAddr splits a decoded HOST:PORT. An unset one has no host and port 0.
func splitAddr[T ~string](addr T) (host string, port int) {
	host, digits, _ := net.SplitHostPort(string(addr))
	port, _ = strconv.Atoi(digits)
	return host, port
}

// isWildcard reports whether host means all interfaces.
func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || (err == nil && ip.Unmap().IsUnspecified())
}

func isLoopbackHost(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || (err == nil && ip.Unmap().IsLoopback())
}

// isConnectable reports whether addr has a specific host and port, so that clients can be
// redirected to it.
func isConnectable[T ~string](addr T) bool {
	host, port := splitAddr(addr)
	return port != 0 && !isWildcard(host)
}

var errUnreachable = errors.New("is not an address that others can connect to")

// advertisedAddr is a native address that clients can be redirected to.
type advertisedAddr string

func (a *advertisedAddr) Decode(text string) error {
	addr, err := parse.ListenAddr(text, parse.NativePort)
	if err == nil && !isConnectable(addr) {
		return errUnreachable
	}
	*a = advertisedAddr(addr)
	return err
}

// advertisedURL is an HTTP address that clients or peers can connect to. If it was given without a
// scheme, it is //HOST:PORT until setDefaultScheme is called, because the scheme depends on the TLS
// settings.
type advertisedURL string

func (u *advertisedURL) Decode(text string) error {
	full, err := parse.URL(text, "http")
	if err != nil {
		return err
	}
	if !strings.Contains(text, "://") {
		full = strings.TrimPrefix(full, "http:")
	}
	*u = advertisedURL(full)
	if isWildcard(u.parsed().Hostname()) || u.parsed().Port() == "0" {
		return errUnreachable
	}
	return nil
}

func (u *advertisedURL) setDefaultScheme(scheme string) {
	if strings.HasPrefix(string(*u), "//") {
		*u = advertisedURL(scheme) + ":" + *u
	}
}

func (u advertisedURL) parsed() *url.URL {
	parsed, _ := url.Parse(string(u))
	return cmp.Or(parsed, &url.URL{})
}

// origin is a scheme and a host, as browsers send them in the Origin header.
type origin string

func (o *origin) Decode(text string) error {
	if !strings.Contains(text, "://") {
		return errors.New("needs http:// or https://, because browsers treat them as different origins")
	}
	full, err := parse.URL(text, "")
	*o = origin(strings.ToLower(full))
	return err
}

type nodeName string

var nodeNamePattern = regexp.MustCompile(`^[\w.-]{1,63}$`)

func (n *nodeName) Decode(text string) error {
	if !nodeNamePattern.MatchString(text) {
		return errors.New("is not a valid node name")
	}
	*n = nodeName(text)
	return nil
}

// hostName is a host name without a port, or * for any.
type hostName string

func (h *hostName) Decode(text string) error {
	if text != "*" && !parse.IsHost(text) {
		return errors.New("is not a host name")
	}
	*h = hostName(text)
	return nil
}

// ipRange is a CIDR range or a single IP address.
type ipRange netip.Prefix

func (r *ipRange) Decode(text string) error {
	if ip, err := netip.ParseAddr(text); err == nil && ip.Zone() == "" {
		*r = ipRange(netip.PrefixFrom(ip, ip.BitLen()))
		return nil
	}
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		return errors.New("is neither an IP address nor a CIDR range")
	}
	*r = ipRange(prefix.Masked())
	return nil
}

func (r ipRange) String() string { return netip.Prefix(r).String() }
