package replica

// With Config.Ack, clients must not outrun the links to all standbys. Extensions would wait behind an
// ever longer backlog, and a node that responds alone would never get a second copy. So each stream has
// a credit of bytes that the log may grow by. While it has a backlog, it earns only half of what it sends.

// maxCredit is the largest burst of events that slows no request.
func (m *Machine) maxCredit() uint64 { return uint64(m.cfg.LogBytes) / 64 }

// addCredit lets the log grow by that many more bytes before the stream counts as congested.
func (m *Machine) addCredit(out *bulkTransfer, bytes uint64) {
	out.creditUpTo = min(out.creditUpTo+bytes, m.log.head.offset+m.maxCredit())
}

func (m *Machine) restoreCredit(out *bulkTransfer) {
	out.creditUpTo = m.log.head.offset + m.maxCredit()
}

// emitBackpressureIfChanged reports whether every stream to a possible successor is out of credit.
func (m *Machine) emitBackpressureIfChanged() {
	streams, congested := 0, 0
	if m.cfg.Ack && m.role == Active && !m.exiting {
		m.forEachPeer(func(r Rank, _ *peer) {
			if out := &m.outbound[r]; out.kind == transferStream && m.canTakeOver(r) {
				streams++
				if m.log.head.offset > out.creditUpTo {
					congested++
				}
			}
		})
	}
	if on := streams > 0 && congested == streams; on != m.hasBackpressure {
		m.hasBackpressure = on
		m.actions.emit(Backpressure{On: on})
	}
}
