package rollout

import (
	"fmt"
	"slices"
)

// minVoters is how many voters must remain in a Raft cluster.
const minVoters = 3

// memberChange is how the nodes that the folder does not list will leave.
type memberChange struct {
	leaveFirst, leaveLast []string // before and after the others are repaired
	// interim are the nodes until then. They list those that have not left, or both sides would refuse each other.
	interim []Config
	// growsFirst is set if the new nodes must join before any can leave.
	growsFirst bool
}

// currentPeers returns the list of the active node, or else of the first node with locks, or else of the folder.
func (s *State) currentPeers() Peers {
	if s.View != nil && len(s.Machines[s.View.Active].Config.Peers) > 0 {
		return s.Machines[s.View.Active].Config.Peers
	}
	for _, p := range s.Folder.Peers() {
		if m := s.Machines[p.Name]; !m.isBlank() && len(m.Config.Peers) > 0 {
			return m.Config.Peers
		}
	}
	return s.Folder.Peers()
}

// leaverMachine returns the machine of a leaver, if it can be reached and still is that node.
func (s *State) leaverMachine(name string) (m Machine, found bool) {
	m = s.Machines[name]
	if m.Config.Name() != name || !s.Folder.Owns(m) {
		return Machine{}, false
	}
	return m, true
}

// leaverNames also returns the Raft members that no node lists any more.
func (p *planner) leaverNames() (names []string) {
	names = p.leavers.names()
	if p.View != nil {
		for _, m := range p.View.Raft.Members {
			if m.Name != "" && !p.Folder.Peers().Has(m.Name) && !slices.Contains(names, m.Name) {
				names = append(names, m.Name)
			}
		}
	}
	return names
}

func (p *planner) newMemberChange() (c memberChange, err error) {
	c.interim = p.Folder.Nodes
	var staying []string // the leavers that still count
	for _, name := range p.leaverNames() {
		m, _ := p.leaverMachine(name)
		if m.Running || p.View.node(name).Alive {
			c.leaveLast = append(c.leaveLast, name)
		} else {
			c.leaveFirst = append(c.leaveFirst, name)
		}
		if p.formed && (p.View == nil || (p.isMember(name) && (p.IsRaft() || m.Running))) {
			staying = append(staying, name)
		}
	}
	if len(staying) == 0 {
		return c, nil
	}
	peers := p.interimPeers()
	c.interim = nil
	for _, want := range p.Folder.Nodes {
		c.interim = append(c.interim, want.With(PeersSetting, peers.String()))
	}
	if p.View == nil || !p.IsRaft() {
		return c, nil
	}
	members := slices.DeleteFunc(slices.Clone(p.Folder.Peers()), func(peer Peer) bool { return !p.isMember(peer.Name) })
	if len(members) >= minVoters {
		c.interim = slices.DeleteFunc(c.interim, func(want Config) bool { return !members.Has(want.Name()) && !p.Machines[want.Name()].Running })
		return c, nil
	}
	c.growsFirst = true
	c.leaveFirst, c.leaveLast = nil, slices.Concat(c.leaveFirst, c.leaveLast)
	for _, name := range staying {
		m, found := p.leaverMachine(name)
		if !found {
			return c, fmt.Errorf("%[1]s cannot be removed before a new node has joined, and without %[1]s no node can restart to learn of one. "+
				"Keep its name for the new machine: run holdfast setup with --remove for the new name and --add %[1]s=HOST, and order %s as %s in every env",
				name, PeersSetting, joinNames(p.currentPeers().names()))
		}
		c.interim = append(c.interim, m.Config.With(PeersSetting, peers.String()))
	}
	return c, nil
}

// interimPeers returns the current list with the folder's addresses, and the new nodes if they must join first.
func (p *planner) interimPeers() Peers {
	peers := slices.Clone(p.currentPeers())
	var added Peers
	for _, peer := range p.Folder.Peers() {
		if i := peers.Index(peer.Name); i >= 0 {
			peers[i] = peer
		} else {
			added = append(added, peer)
		}
	}
	if p.View != nil && p.IsRaft() && len(p.Folder.Nodes)-len(added) < minVoters {
		return append(peers, added...)
	}
	return peers
}

// retire takes the named nodes out of the cluster, one after the other.
func (p *planner) retire(names []string) {
	for _, name := range names {
		m, found := p.leaverMachine(name)
		switch {
		case m.Running || m.Enabled:
			p.add(Step{Action: Stop, Node: name, NeedsConsent: m.Running && p.isMember(name)})
		case p.View.node(name).Alive && found:
			p.add(Step{Action: Wait, Node: name, Detail: "to count as stopped"})
		case p.View.node(name).Alive:
			p.add(Step{Action: Wait, Node: name, Detail: "to be stopped by hand, because its machine cannot be reached"})
		}
		if p.IsRaft() && p.isMember(name) {
			p.add(Step{Action: Remove, Node: name})
		}
	}
}
