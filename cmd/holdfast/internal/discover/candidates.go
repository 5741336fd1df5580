package discover

import (
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/clientside/connenv"
)

// httpCandidates returns the HTTP base URLs to try, best first, for a client that reached the
// node's native port at host and port. reported comes from the welcome: the HTTP listener, the
// advertised URLs and the native listener.
func httpCandidates(scheme, host, port string, reported []string) []*url.URL {
	if len(reported) == 0 {
		return nil
	}
	portMapped := false
	listener, basePath, _ := strings.Cut(reported[0], "/")
	var sameHost, otherHosts []*url.URL
	for _, text := range reported[1:] {
		switch u, err := url.Parse(text); {
		case err == nil && u.Scheme == "tcp":
			portMapped = u.Port() != port
		case err != nil || (u.Scheme != scheme && u.Scheme != "https"):
		case sameMachine(u.Hostname(), host):
			sameHost = append(sameHost, u)
		case !connenv.IsLoopback(u.Hostname()):
			otherHosts = append(otherHosts, u)
		}
	}
	if _, httpPort, err := net.SplitHostPort(listener); err == nil && !portMapped {
		sameHost = append(sameHost, &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, httpPort)})
	}
	all := append(sameHost, otherHosts...)
	for _, u := range all {
		if u.Path == "" && basePath != "" {
			u.Path = "/" + basePath
		}
	}
	return slices.CompactFunc(all, func(a, b *url.URL) bool { return *a == *b })
}

// nativeCandidates returns the native addresses to try, best first, for a client that reached node
// over HTTP at base.
func nativeCandidates(base *url.URL, node *Node) (addrs []string) {
	host := base.Hostname()
	advertised, _, err := net.SplitHostPort(node.Native)
	sameHost := err == nil && sameMachine(advertised, host)
	if sameHost {
		addrs = append(addrs, node.Native)
	}
	if portMapped := base.Port() != strconv.Itoa(node.HTTPPort); node.NativePort != 0 && !portMapped {
		addrs = append(addrs, joinHostPort(host, node.NativePort))
	}
	if err == nil && !sameHost && !connenv.IsLoopback(advertised) {
		addrs = append(addrs, node.Native)
	}
	return slices.Compact(addrs)
}

func sameMachine(a, b string) bool {
	return strings.EqualFold(a, b) || (connenv.IsLoopback(a) && connenv.IsLoopback(b))
}

func joinHostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
