package replica

// Probe asks for a heartbeat on a link, to which the peer responds at once. Its echo tells the link
// that everything before it has arrived.
type Probe struct{ Link LinkID }

func (Probe) input() {}

func (m *peerMesh) handleProbe(in Probe) {
	m.forEachPeer(func(_ Rank, p *peer) {
		if p.link == in.Link {
			p.responseDue = true
			p.askDue = true
		}
	})
}
