package httpapi

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"

	"holdfast/internal/clientside/connenv"
)

// OwnPorts is what /v1/discovery says about a node's HTTP port.
type OwnPorts struct {
	HTTP     []string `json:"http"` // advertised URLs
	HTTPPort int      `json:"http_port"`
}

// IsTunnel reports whether base, at which the node was reached, has a port that it neither listens on
// nor advertises.
func (p OwnPorts) IsTunnel(base *url.URL) bool {
	advertised := slices.ContainsFunc(p.HTTP, func(text string) bool {
		u, err := url.Parse(text)
		return err == nil && effectivePort(u) == effectivePort(base)
	})
	return p.HTTPPort != 0 && strconv.Itoa(p.HTTPPort) != effectivePort(base) && !advertised
}

func effectivePort(u *url.URL) string {
	return cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
}

// isBehindTunnelLocked reports whether base is a loopback address that may be meant for another
// machine, and must not get the auth token.
func (c *Client) isBehindTunnelLocked(base url.URL) bool {
	return c.usesTunnel && connenv.IsLoopback(base.Hostname()) && !c.isConfigured(base) && c.cfg.AuthToken() != ""
}
