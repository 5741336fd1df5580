package httpapi

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	"holdfast/internal/base/membership"
	"holdfast/internal/clientside/lookup"
)

// viewTimeout limits a request for a node's cluster view, so that a dead node does not delay trying
// the next one for long.
const viewTimeout = 5 * time.Second

// NodeView is a node that responded: its address, name, role and view of the cluster.
type NodeView struct {
	Base url.URL
	Name string
	Role string
	View membership.View // the cluster as this node sees it

	receivedAt time.Time
}

// IsActive reports whether the node is the active one. During its drain delay, the active node has
// the role "stopping" and still serves.
func (v *NodeView) IsActive() bool {
	return v.Role == "active" || (v.Role == "stopping" && v.View.Active != nil && v.View.Active.Name == v.Name)
}

// Locate finds the active node, for requests that each node answers about itself instead of
// redirecting. If no active node is reachable, it returns another node that responded, unless
// the active node's address is unusable.
func (c *Client) Locate(ctx context.Context) (*NodeView, error) {
	var other *NodeView
	noActive := &NoActiveError{}
	failed := map[url.URL]error{} // has every address that was tried
	for next := c.basesInOrder(); len(next) > 0; {
		base := next[0]
		next = next[1:]
		if _, tried := failed[base]; tried {
			continue
		}
		nv, err := c.FetchView(ctx, base)
		failed[base] = err
		switch {
		case err != nil:
			var refused *Problem
			if errors.As(err, &refused) && !refused.IsRetryable() {
				return nil, err
			}
			noActive.Errs = append(noActive.Errs, err)
		case nv.IsActive():
			c.moveToFront(base)
			return nv, nil
		default:
			other = nv
			if nv.View.Active != nil {
				if active, err := c.fetchViewOf(ctx, base, nv.View.Active.Name); err == nil && active.IsActive() {
					c.moveToFront(base)
					return active, nil
				}
				next = append(baseURLs(nv.View.Active.Addresses), next...)
			}
		}
	}
	if other == nil {
		return nil, noActive
	}
	if active := other.View.Active; active != nil && slices.ContainsFunc(baseURLs(active.Addresses), func(base url.URL) bool { return isUnusable(failed[base]) }) {
		noActive.AnyResponded = true
		return nil, noActive
	}
	return other, nil
}

// FirstResponding returns the first configured node that responds, whatever its role.
func (c *Client) FirstResponding(ctx context.Context) (*NodeView, error) {
	noActive := &NoActiveError{}
	for _, base := range c.cfg.Bases {
		nv, err := c.FetchView(ctx, *base)
		if err == nil {
			return nv, nil
		}
		noActive.Errs = append(noActive.Errs, err)
	}
	return nil, noActive
}

// FetchView fetches one node's view of the cluster and learns the addresses in it.
func (c *Client) FetchView(ctx context.Context, base url.URL) (*NodeView, error) {
	return c.fetchViewOf(ctx, base, "")
}

// fetchViewOf asks base for the named node's view. A node that does not forward responds with its
// own.
func (c *Client) fetchViewOf(ctx context.Context, base url.URL, name string) (*NodeView, error) {
	ctx, cancel := lookup.WithTimeout(ctx, c.AtDistance(viewTimeout))
	defer cancel()
	nv := &NodeView{Base: base}
	at := &NodeView{Base: base, Name: name}
	err := c.GetFrom(ctx, at, "/v1/cluster", &nv.View)
	if err != nil {
		return nil, err
	}
	nv.receivedAt = time.Now()
	c.learnRoundTrip(&nv.View)
	if !c.listsUnconfigured(&nv.View) || c.refreshClusterID(ctx, base) == nil { // otherwise the addresses could not be checked
		c.LearnAddresses(&nv.View)
	}
	for _, node := range nv.View.Nodes {
		if node.Self {
			nv.Name, nv.Role = node.Name, node.Role
		}
	}
	return nv, nil
}

// FetchCertificateWarning returns a node's warning about its certificate. It returns "" if there is
// none or the request fails.
func (c *Client) FetchCertificateWarning(ctx context.Context, at *NodeView) string {
	ctx, cancel := lookup.WithTimeout(ctx, c.AtDistance(viewTimeout))
	defer cancel()
	var node Node
	if c.GetFrom(ctx, at, "/v1/node", &node) != nil || node.Name != at.Name { // a proxy may choose another node
		return ""
	}
	return node.CertificateWarning
}

// The states of a node that lacks part of the history.
const (
	HistoryPending = "pending"
	HistoryFailed  = "failed"
)

// FetchHistoryCopy returns whether a node has copied the history from its peers. It returns "" if the
// request fails.
func (c *Client) FetchHistoryCopy(ctx context.Context, at *NodeView) string {
	var node Node
	if c.GetFrom(ctx, at, "/v1/node", &node) != nil || node.Name != at.Name { // a proxy may choose another node
		return ""
	}
	return node.HistoryCopy
}
