package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"holdfast/internal/base/membership"
	"holdfast/internal/clientside/lookup"
)

// An address that a node advertises may lead to another cluster from where the CLI runs. So before
// each request to an address that the user did not give, its cluster ID is compared with that of the
// cluster which named it. That ID can change, so it is fetched again with each redirect or cluster
// view from a configured address.

// codeOtherCluster is the code of the Problem with which the client refuses such an address.
const codeOtherCluster = "other-cluster"

func (c *Client) isConfigured(base url.URL) bool {
	return slices.ContainsFunc(c.cfg.Bases, func(configured *url.URL) bool { return baseURL(configured) == baseURL(&base) })
}

// listsUnconfigured reports whether view has an address that the user did not give.
func (c *Client) listsUnconfigured(view *membership.View) bool {
	return slices.ContainsFunc(view.Nodes, func(node membership.Peer) bool {
		return slices.ContainsFunc(baseURLs(node.Addresses), func(base url.URL) bool { return !c.isConfigured(base) })
	})
}

// fetchClusterID returns the cluster ID of the node at base, which is empty if it is standalone or
// still starting. An ingress in front of it may hide the route that states it. The response also shows
// whether a configured address is a tunnel.
func (c *Client) fetchClusterID(ctx context.Context, base url.URL) (id string, stated bool, err error) {
	ctx, cancel := lookup.WithTimeout(ctx, c.AtDistance(viewTimeout))
	defer cancel()
	var node struct {
		ClusterID *string `json:"cluster_id"`
		OwnPorts
	}
	res, err := c.exchange(ctx, base, request{method: http.MethodGet, path: "/v1/discovery"})
	if err == nil && res.location == nil {
		err = res.decodeInto(&node)
	}
	if c.isConfigured(base) && node.IsTunnel(&base) {
		c.mu.Lock()
		c.usesTunnel = true
		c.mu.Unlock()
	}
	problem, answered := errors.AsType[*Problem](err)
	switch {
	case answered && problem.Status < 500 && problem.Status != http.StatusUnauthorized && problem.Status != http.StatusTooManyRequests:
		return "", false, nil
	case err != nil && !answered:
		return "", false, dialError{err} // the request that it precedes is not sent
	case node.ClusterID == nil:
		return "", false, err
	}
	return *node.ClusterID, true, err
}

// refreshClusterID fetches the ID to expect at the addresses that base has just named. If base is not
// configured, checkClusterID has done that.
func (c *Client) refreshClusterID(ctx context.Context, base url.URL) error {
	if !c.isConfigured(base) {
		return nil
	}
	id, _, err := c.fetchClusterID(ctx, base)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.clusterID = id
	}
	return err
}

// checkClusterID returns an error if base is not configured, and is outside the cluster or cannot
// be asked.
func (c *Client) checkClusterID(ctx context.Context, base url.URL) error {
	if c.isConfigured(base) {
		return nil
	}
	id, stated, err := c.fetchClusterID(ctx, base)
	if err != nil || !stated {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clusterID != "" && id == "" {
		return &Problem{Code: codeOtherCluster, From: base.String(), Detail: fmt.Sprintf(
			"the node there is standalone or still starting: it has no cluster ID, and %q is expected (%s)", c.clusterID, adviceOtherCluster)}
	}
	if c.clusterID != "" && c.clusterID != id {
		return &Problem{Code: codeOtherCluster, From: base.String(), Detail: fmt.Sprintf(
			"the node there belongs to another cluster: its cluster ID is %q, not %q (%s)", id, c.clusterID, adviceOtherCluster)}
	}
	c.clusterID = id
	return nil
}

const adviceOtherCluster = "set HOLDFAST_ADVERTISE_HTTP on each node to an address that leads to it from this machine, or give such addresses"

// isOtherCluster reports whether err is a refusal by checkClusterID.
func isOtherCluster(err error) bool {
	problem, ok := errors.AsType[*Problem](err)
	return ok && problem.Code == codeOtherCluster
}
