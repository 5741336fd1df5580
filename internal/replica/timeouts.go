package replica

import "time"

// No time limit may assume a near peer. Each is a base, which covers work and scheduling, plus the
// measured round trips that the exchange takes. A limit for peers that may never have been reached
// follows the failure-detection timeout instead, which must exceed two round trips.

// linkRoundTrips is how many round trips pass from a dial until the peer counts as alive: TCP, TLS,
// the WebSocket upgrade, the proof of the secret, the hellos, and the first echo.
const linkRoundTrips = 6

// linkSetupTimeout is how long that may take, with the pause before a redial, if the round trip is unknown.
func (m *peerMesh) linkSetupTimeout() time.Duration { return 4 * m.cfg.FailureTimeout }

// relinkTimeoutOf is how long a running peer may take to respond if its link has to be replaced first.
func (m *peerMesh) relinkTimeoutOf(p *peer) time.Duration {
	return m.cfg.FailureTimeout + linkRoundTrips*p.roundTrip.estimate
}

// relinkTimeout is relinkTimeoutOf for the farthest peer.
func (m *peerMesh) relinkTimeout() time.Duration {
	return m.cfg.FailureTimeout + linkRoundTrips*m.roundTrip()
}

// freshHeartbeatTimeout limits the wait for fresh heartbeats in election rule 4.
func (m *Machine) freshHeartbeatTimeout() time.Duration { return time.Second + m.roundTrip() }

// fetchTimeout limits election rule 5: a standby that needs longer to fetch a newer state steps aside.
// It also limits the wait for a diverged peer to learn of the promotion and begin its offer.
func (m *Machine) fetchTimeout() time.Duration { return time.Second + 2*m.roundTrip() }

// prepareTimeout is how long a switchover target may take to get in sync and say so. Distance does not
// raise it beyond the failure-detection timeout, after which the target ignores Activate.
func (m *Machine) prepareTimeout() time.Duration {
	half := m.cfg.FailureTimeout / 2
	return max(500*time.Millisecond, half) + min(m.roundTrip(), half)
}

// shutdownWaitTimeout is how long a shutdown waits for standbys to link and sync, or for a merge.
func (m *Machine) shutdownWaitTimeout() time.Duration {
	return max(5*time.Second, 5*m.cfg.FailureTimeout) + 2*m.roundTrip()
}

// offerStallTimeout aborts an offer that makes no progress.
func (m *Machine) offerStallTimeout() time.Duration { return 2500*time.Millisecond + 2*m.roundTrip() }

// maxFreeze is the longest that requests stay parked. It has room for both waits of pause recovery,
// and then a stalled offer.
func (m *Machine) maxFreeze() time.Duration {
	return 2*max(time.Second, m.relinkTimeout()) + m.offerStallTimeout()
}
