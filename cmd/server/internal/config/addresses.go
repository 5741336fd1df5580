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

	"holdfast/internal/parse"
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

// isWildcard reports whether host stands for every interface.
func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.Unmap().IsUnspecified()
}

func isLoopbackHost(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || err == nil && ip.Unmap().IsLoopback()
}

// reachable reports whether clients can be sent to addr.
func reachable[T ~string](addr T) bool {
	host, port := splitAddr(addr)
	return port != 0 && !isWildcard(host)
}

var errUnreachable = errors.New("is not an address that others can connect to")

// reachAddr is a native address that clients can be sent to.
type reachAddr string

func (a *reachAddr) Decode(text string) error {
	addr, err := parse.ListenAddr(text, parse.NativePort)
	if err == nil && !reachable(addr) {
		return errUnreachable
	}
	*a = reachAddr(addr)
	return err
}

// reachURL is an HTTP address that clients or peers can be sent to. One given without a scheme is //HOST:PORT until
// setDefaultScheme, because the scheme depends on the TLS settings.
type reachURL string

func (u *reachURL) Decode(text string) error {
	full, err := parse.URL(text, "http")
	if err != nil {
		return err
	}
	if !strings.Contains(text, "://") {
		full = strings.TrimPrefix(full, "http:")
	}
	if *u = reachURL(full); isWildcard(u.parsed().Hostname()) || u.parsed().Port() == "0" {
		return errUnreachable
	}
	return nil
}

func (u *reachURL) setDefaultScheme(scheme string) {
	if strings.HasPrefix(string(*u), "//") {
		*u = reachURL(scheme) + ":" + *u
	}
}

func (u reachURL) parsed() *url.URL {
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

// network is a range of IP addresses.
type network netip.Prefix

func (n *network) Decode(text string) error {
	if ip, err := netip.ParseAddr(text); err == nil && ip.Zone() == "" {
		*n = network(netip.PrefixFrom(ip, ip.BitLen()))
		return nil
	}
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		return errors.New("is neither an IP address nor a CIDR range")
	}
	*n = network(prefix.Masked())
	return nil
}

func (n network) String() string { return netip.Prefix(n).String() }
