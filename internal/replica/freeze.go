package replica

import (
	"fmt"
	"strings"
)

// FreezeReason says what the active node waits for, once it has parked all requests for the failure-detection
// timeout. It is empty during a shorter freeze, such as that of an ordinary switchover.
func (m *Machine) FreezeReason() string {
	switch {
	case m.role != Active || m.freezeCauses == 0 || m.now.Sub(m.frozenAt) < m.cfg.FailureTimeout:
		return ""
	case m.freezeCauses&(freezeMerging|freezeCatchUp) != 0 && !m.peersSendingState.isEmpty():
		return "the merge of the state of " + m.shortNames(m.peersSendingState)
	case m.freezeCauses&freezeCatchUp != 0:
		left := max(m.election.deadline.Sub(m.now), 0)
		return fmt.Sprintf("the newer state of %s, for at most %.0f s more", m.shortNames(m.election.diverged), left.Seconds())
	case m.freezeCauses&freezeOffering != 0:
		return "another active node to merge its state"
	case m.freezeCauses&freezeSwitchover != 0:
		return "a switchover"
	}
	return "its peers to respond after a pause"
}

// shortNames leaves room for a sentence in a heartbeat.
func (m *Machine) shortNames(ranks rankSet) string {
	return truncate(m.joinNames(ranks), maxTextBytes/2)
}

func (m *Machine) joinNames(ranks rankSet) string {
	var names []string
	m.forEachPeer(func(r Rank, _ *peer) {
		if ranks.has(r) {
			names = append(names, m.cfg.Names[r])
		}
	})
	return strings.Join(names, ", ")
}
