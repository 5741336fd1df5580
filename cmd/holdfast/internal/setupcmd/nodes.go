package setupcmd

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/rollout"
	"holdfast/internal/base/parse"
)

// The sizes of a Raft cluster that the server accepts.
const (
	minNodes = 3
	maxNodes = 8
)

var (
	// A node's name is also that of its folder, so this is stricter than the server.
	nodeNamePattern = regexp.MustCompile(`^\w[\w.-]{0,62}$`)
	dnsLabelPattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	numberPattern   = regexp.MustCompile(`^(\d+|0x[0-9a-f]*)$`)
)

func isLoopback(host string) bool {
	ip, _ := netip.ParseAddr(host) // the zero address is not a loopback address
	return ip.IsLoopback() || host == "localhost"
}

// appendNodes appends the nodes of NAME=HOST arguments, with the scheme and the port of model.
func appendNodes(nodes rollout.Peers, args []string, model rollout.Peer) (_ rollout.Peers, err error) {
	for _, arg := range args {
		n := model
		if n.Name, n.Host, err = parseNode(arg); err != nil {
			return nil, err
		}
		for _, other := range nodes {
			switch {
			case strings.EqualFold(other.Name, n.Name): // some file systems ignore case
				return nil, fmt.Errorf("the name %s is given twice", n.Name)
			case other.Host == n.Host:
				return nil, fmt.Errorf("%s and %s have the same host; each node needs a machine of its own", other.Name, n.Name)
			case isLoopback(other.Host) != isLoopback(n.Host):
				return nil, fmt.Errorf("only one of %s and %s is a loopback address, so the nodes could not reach each other", other.Host, n.Host)
			}
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

func checkSize(nodes int) error {
	switch {
	case nodes < minNodes:
		return fmt.Errorf("a cluster needs at least %d nodes to tolerate a failure, not %d", minNodes, nodes)
	case nodes > maxNodes:
		return fmt.Errorf("a cluster has at most %d nodes, not %d", maxNodes, nodes)
	}
	return nil
}

func parseNode(arg string) (name, host string, err error) {
	if strings.Contains(arg, "@") {
		return "", "", fmt.Errorf("a node %w; write only NAME=HOST", parse.ErrLogin)
	}
	name, text, found := strings.Cut(parse.Trim(arg), "=")
	switch {
	case !found:
		return "", "", fmt.Errorf("%q: write NAME=HOST, as in n1=n1.example", arg)
	case !nodeNamePattern.MatchString(name):
		return "", "", fmt.Errorf("%q: a name is 1 to 63 letters, digits and _.- and does not start with . or -", arg)
	case slices.Contains(clusterFiles, strings.ToLower(name)):
		return "", "", fmt.Errorf("%q: the name %s is that of a file in DIR", arg, name)
	}
	if host, err = parseHost(text); err != nil {
		return "", "", fmt.Errorf("%q: %w", arg, err)
	}
	return name, host, nil
}

// parseHost returns the one spelling of a host that every client matches with a certificate.
func parseHost(text string) (string, error) {
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		text = text[1 : len(text)-1]
	}
	if ip, err := netip.ParseAddr(text); err == nil {
		if ip.Zone() != "" || !(ip.IsGlobalUnicast() || ip.IsLoopback()) {
			return "", errors.New("other machines cannot reach a node at this IP address")
		}
		return ip.Unmap().String(), nil
	}
	host := strings.ToLower(strings.TrimSuffix(text, "."))
	labels := strings.Split(host, ".")
	switch {
	case strings.ContainsAny(host, ","):
		return "", errors.New("give each node one host, and separate the nodes with spaces")
	case strings.ContainsAny(host, ":/"):
		return "", errors.New("write the host without a scheme or a port")
	case len(host) > 253 || slices.ContainsFunc(labels, func(label string) bool { return !dnsLabelPattern.MatchString(label) }):
		return "", errors.New("the host must be an IP address, or a DNS name of letters, digits, dots and hyphens")
	case numberPattern.MatchString(labels[len(labels)-1]):
		return "", errors.New("the host is not a valid IP address")
	}
	return host, nil
}
