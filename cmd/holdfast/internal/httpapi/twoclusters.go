package httpapi

import (
	"context"
	"slices"
	"sync"

	"holdfast/internal/base/membership"
	"holdfast/internal/clientside/lookup"
)

// member is a node's view together with its response to GET /v1/discovery.
type member struct {
	view      *NodeView
	Name      string   `json:"node"`
	ClusterID string   `json:"cluster_id"`
	Instances []string `json:"instances"` // its own, and then those of its peers
}

// hasPeer reports whether m lists other's name, and knows no other process under it.
func (m *member) hasPeer(other *member) bool {
	neverLinked := func(p membership.Peer) bool { return p.Name == other.Name && !p.Self && p.Role == "" }
	return slices.Contains(m.Instances, other.Instances[0]) || slices.ContainsFunc(m.view.View.Nodes, neverLinked)
}

// FindTwoClusters returns two nodes at the configured addresses that belong to different clusters, or nil.
// It judges them as the lock clients do.
func (s *Survey) FindTwoClusters(ctx context.Context, c *Client) []*NodeView {
	if len(s.configured) < 2 {
		return nil
	}
	members := s.fetchMembers(ctx, c)
	for i, a := range members {
		for _, b := range members[i+1:] {
			if a.ClusterID != b.ClusterID && !a.hasPeer(b) && !b.hasPeer(a) {
				return []*NodeView{a.view, b.view}
			}
		}
	}
	return nil
}

// fetchMembers returns the nodes at the configured addresses that state a cluster ID.
func (s *Survey) fetchMembers(ctx context.Context, c *Client) []*member {
	ctx, cancel := lookup.WithTimeout(ctx, c.AtDistance(s.timeout))
	defer cancel()
	members := make([]*member, len(s.configured))
	var wg sync.WaitGroup
	for i, nv := range s.configured {
		members[i] = &member{view: nv}
		wg.Go(func() { _ = c.GetAt(ctx, nv.Base, "/v1/discovery", members[i]) }) // an ingress may hide the route
	}
	wg.Wait()
	return slices.DeleteFunc(members, func(m *member) bool {
		return m.ClusterID == "" || len(m.Instances) == 0 || m.Name != m.view.Name // a proxy may choose another node
	})
}
