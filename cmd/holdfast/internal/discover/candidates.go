package discover

import (
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// httpCandidates orders what a welcome reports, which is the HTTP listener, the advertised
// URLs and the native listener, for a client that reached the node at host and port.
func httpCandidates(scheme, host, port string, reported []string) []*url.URL {
	if len(reported) == 0 {
		return nil
	}
	mapped := false // older nodes do not report their native listener
	listener, basePath, _ := strings.Cut(reported[0], "/")
	var near, far []*url.URL
	for _, text := range reported[1:] {
		switch u, err := url.Parse(text); {
		case err == nil && u.Scheme == "tcp":
			mapped = u.Port() != port
		case err != nil || u.Scheme != scheme && u.Scheme != "https":
		case sameMachine(u.Hostname(), host):
			near = append(near, u)
		case !isLoopback(u.Hostname()):
			far = append(far, u)
		}
	}
	if _, httpPort, err := net.SplitHostPort(listener); err == nil && !mapped {
		near = append(near, &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, httpPort)})
	}
	all := append(near, far...)
	for _, u := range all {
		if u.Path == "" && basePath != "" {
			u.Path = "/" + basePath
		}
	}
	return slices.CompactFunc(all, func(a, b *url.URL) bool { return *a == *b })
}

// nativeCandidates does the same for a client that reached node at base.
func nativeCandidates(base *url.URL, node *Node) (addrs []string) {
	host := base.Hostname()
	advertised, _, err := net.SplitHostPort(node.Native)
	near := err == nil && sameMachine(advertised, host)
	if near {
		addrs = append(addrs, node.Native)
	}
	if mapped := base.Port() != strconv.Itoa(node.HTTPPort); node.NativePort != 0 && !mapped {
		addrs = append(addrs, withPort(host, node.NativePort))
	}
	if err == nil && !near && !isLoopback(advertised) {
		addrs = append(addrs, node.Native)
	}
	return slices.Compact(addrs)
}

func sameMachine(a, b string) bool { return strings.EqualFold(a, b) || isLoopback(a) && isLoopback(b) }

func isLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

func withPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
