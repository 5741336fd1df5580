package replica

import "slices"

// RetiredLinks lists the links whose peer proved a cluster secret that this node no
// longer accepts, and that could not be replaced in time. It is fed repeatedly while
// there are such links, and once more when there are none.
type RetiredLinks struct{ Links []RetiredLink }

// RetiredLink is one entry of RetiredLinks.
type RetiredLink struct {
	Link     LinkID
	Rejected bool // the last handshake with the peer was refused, as opposed to unanswered
}

func (RetiredLinks) input() {}

// handleRetiredLinks reports each retired link once, and closes it if that is safe. In
// Raft mode it always is. In priority mode a peer that loses its link may promote
// itself, unless its own handshakes are refused by enough nodes.
func (m *peerMesh) handleRetiredLinks(in RetiredLinks) {
	var rejected []Rank
	m.forEachPeer(func(r Rank, p *peer) {
		i := slices.IndexFunc(in.Links, func(l RetiredLink) bool { return l.Link == p.link })
		if i < 0 {
			p.retiredLink = 0
			return
		}
		if p.retiredLink != p.link {
			p.retiredLink = p.link
			m.emitNote(FactRetiredSecret, r, "give that node the current cluster secret, or stop it")
		}
		if in.Links[i].Rejected {
			rejected = append(rejected, r)
		}
	})
	safe := m.canExcludeRetired()
	m.forEachPeer(func(r Rank, p *peer) {
		mayExclude := safe && p.heartbeat.Role != Active && slices.Contains(rejected, r)
		if p.usesRetiredSecret() && (m.raftMode || mayExclude) {
			m.closeLink(p.link, "authenticated with a retired cluster secret")
		}
	})
}

func (p *peer) usesRetiredSecret() bool { return p.link != 0 && p.link == p.retiredLink }

// canExcludeRetired reports whether the nodes with a current secret include the active
// node, which is not switching over, and are a majority. Once their links are closed, the
// others miss grants, so they must stay ineligible for promotion even if the active node fails.
func (m *peerMesh) canExcludeRetired() bool {
	active, e := m.knownActive(), m.engine.state()
	if active == Nobody || m.peers[active].usesRetiredSecret() || e.switchingOver || e.frozen {
		return false
	}
	current := 1
	m.forEachPeer(func(r Rank, p *peer) {
		if m.isAlive(r) && !p.usesRetiredSecret() {
			current++
		}
	})
	return 2*current > len(m.cfg.Names)
}
