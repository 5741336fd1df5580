package membership

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Errors of CheckStop.
var (
	ErrUnknownNode = errors.New("the cluster has no node of that name")
	ErrNoActive    = errors.New("no node responds as the active node")
)

// CheckStop returns the healthy nodes that keep the cluster serving without the named one, or an
// error that says why they are not enough. Raft mode needs a majority of the voters, and priority
// mode one node.
func (c *Cluster) CheckStop(name string) (remaining []string, err error) {
	if err := c.checkCluster(name); err != nil {
		return nil, err
	}
	if failures := c.Failures(name, Restart); len(failures) > 0 {
		return nil, fmt.Errorf("%s: %s", failures[0], failures[0].Advice)
	}
	remaining, problems := c.healthyWithout(name)
	if lagging := c.laggingLastStandby(name); lagging != "" && len(remaining) > 0 {
		return nil, fmt.Errorf("%s is not in sync, and would be the only standby: wait until it has caught up", lagging)
	}
	if len(remaining) >= c.needed(name) {
		return remaining, nil
	}
	reason := "no other node could serve"
	if c.Raft {
		reason = fmt.Sprintf("the quorum needs %d healthy voters, and %d would remain", c.needed(name), len(remaining))
	}
	if len(problems) > 0 {
		reason += ": " + strings.Join(problems, "; ")
	}
	return nil, errors.New(reason)
}

// laggingLastStandby returns a standby whose backlog responses would have to wait for once the named
// node has stopped, because no standby in sync would be left. It returns "" if there is none.
func (c *Cluster) laggingLastStandby(name string) string {
	isEligible := func(n Node) bool { return n.Alive && !n.Stopping && !n.JournalFailing && n.Name != name }
	inSync := c.names(func(n Node) bool { return isEligible(n) && n.InSync })
	lagging := c.names(func(n Node) bool { return isEligible(n) && !n.InSync })
	if stopping := c.node(name); c.Raft || !stopping.Alive || !stopping.InSync || len(inSync) > 1 || len(lagging) == 0 {
		return ""
	}
	return lagging[0]
}

// PartitionCaveat completes a statement about a node for which MayServeUnseen is true.
const PartitionCaveat = "cannot be reached, so it may be serving clients beyond a partition"

// MayServeUnseen reports whether the named node looks down, but could be active on the other side
// of a partition. That is possible only in priority mode.
func (c *Cluster) MayServeUnseen(name string) bool {
	n := c.node(name)
	return !c.Raft && !n.Alive && !n.Running && !n.Stopped
}

// checkCluster returns the obstacles that no number of healthy nodes removes.
func (c *Cluster) checkCluster(name string) error {
	if c.node(name).Name == "" && !slices.Contains(c.Unlisted(), name) {
		return ErrUnknownNode
	}
	actives := c.names(func(n Node) bool { return n.Active })
	switch {
	case len(actives) == 0:
		if h := c.serviceHealth(); h.NoQuorum || h.Troubled != "" {
			return fmt.Errorf("%w: %s", ErrNoActive, h.Detail)
		}
		return ErrNoActive
	case len(actives) > 1:
		return fmt.Errorf("more than one node is active: %s", strings.Join(actives, ", "))
	}
	for _, n := range c.Nodes {
		if c.Raft || n.Name == name {
			continue
		}
		if text := Refused.describe(c, n); text != "" { // its refusal can keep a standby from being promoted
			return fmt.Errorf("%s %s: %s", n.Name, text, Refused.Advice)
		}
		for _, other := range n.CutOff { // the node that stops may be all that connects them
			if peer := c.node(other); other != name && (peer.Alive || peer.Running) {
				return fmt.Errorf("%s cannot reach %s, so both could become active", n.Name, other)
			}
		}
	}
	return c.checkRefusals(name)
}

// checkRefusals finds a refusal that only a standby sees, as when another service responds at its
// address for a node that is down. In priority mode, that can keep the standby from being promoted.
func (c *Cluster) checkRefusals(name string) error {
	for _, n := range c.Nodes {
		for _, other := range n.Refusing {
			if !c.Raft && n.Alive && n.Name != name && other != name {
				return fmt.Errorf("%s and %s refuse each other: fix that first", n.Name, other)
			}
		}
	}
	return nil
}

// needed returns how many healthy nodes must remain when the named one stops.
func (c *Cluster) needed(name string) int {
	if !c.Raft {
		return 1
	}
	// A learner can be promoted just before it stops. That adds a voter, unless it replaces one.
	voters, promoted := 0, c.StatusOf(name) == Learner && c.node(name).Alive
	for _, m := range c.Members {
		if m.Voter {
			voters++
			promoted = promoted && m.Name != name
		}
	}
	if promoted {
		voters++
	}
	return voters/2 + 1
}

// healthyWithout returns the nodes that count once the named one has stopped, and what is wrong
// with the others.
func (c *Cluster) healthyWithout(name string) (healthy, problems []string) {
	var candidates []Node
	for _, n := range c.Nodes {
		if n.Name == name {
			continue
		}
		if failures := c.Failures(n.Name, Takeover); len(failures) > 0 {
			problems = append(problems, failures[0].String())
		} else {
			candidates = append(candidates, n)
		}
	}
	for _, n := range candidates {
		if i := slices.IndexFunc(candidates, func(other Node) bool { return slices.Contains(n.CutOff, other.Name) }); i >= 0 {
			problems = append(problems, n.Name+" cannot reach "+candidates[i].Name)
		} else {
			healthy = append(healthy, n.Name)
		}
	}
	for _, unlisted := range c.Unlisted() {
		if unlisted != name {
			problems = append(problems, unlisted+" is not in HOLDFAST_PEERS")
		}
	}
	return healthy, problems
}
