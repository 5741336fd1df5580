package sim

import (
	"fmt"
	"strings"
	"time"

	"holdfast/internal/locks"
)

// This file injects the faults that make a node slow, but leave it alive.

// slowProfiles gives the profiles with such faults, by the remainder of the seed. They take no
// random draw, so that the other seeds keep their histories.
var slowProfiles = map[uint64]string{5: "narrow", 9: "slowdisk"}

func (s *simulation) hasSlowNodes() bool { return s.profile == slowProfiles[s.seed%11] }

// setBandwidth limits the paths to and from p, or lifts the limit if bytesPerSecond is 0.
func (w *world) setBandwidth(p *process, bytesPerSecond int) {
	for _, o := range w.nodes {
		for _, path := range [][2]int{{p.rank, o.rank}, {o.rank, p.rank}} {
			w.bandwidth[path], w.pathChangedAt[path] = bytesPerSecond, w.now
		}
	}
}

// narrowLinksOf puts p behind links that carry less than the clients produce, for some seconds.
// Heartbeats are late, but still arrive within the failure-detection timeout.
func (s *simulation) narrowLinksOf(p *process) {
	s.world.setBandwidth(p, 3*pullBytes+s.rand.IntN(3*pullBytes))
	s.afterRandomDelay(30*time.Second, fmt.Sprintf("widen the links of n%d", p.rank), func() { s.world.setBandwidth(p, 0) })
}

// crashAheadOfSuccessor crashes the active node while the next nodes in the list are seconds behind.
func (s *simulation) crashAheadOfSuccessor(active *process) {
	others := s.world.runningPeers(active)
	if len(others) < 2 {
		return
	}
	for _, p := range others[:1+s.rand.IntN(len(others)-1)] {
		s.narrowLinksOf(p)
	}
	s.world.submitBacklog(active, s.rand.IntN(60), 10*time.Second)
	s.world.run(time.Duration(s.rand.IntN(1500)) * time.Millisecond)
	s.crashIfUp(active)
}

// submitBacklog has p grant long keys that nobody releases. Each is an event of over 150 bytes.
func (w *world) submitBacklog(p *process, keys int, lease time.Duration) {
	for i := range keys {
		key := fmt.Appendf(nil, "%s/%d/%d", strings.Repeat("b", 120), w.now, i)
		w.submit(p, locks.Command{Op: locks.OpAcquire, Key: key, Lease: lease})
	}
}

// hungDisk is the delay of a disk that completes no write.
const hungDisk = time.Hour

// slowDownDisk makes p's disk the only slow one, until another takes its place.
func (s *simulation) slowDownDisk(p *process) {
	delays := []time.Duration{300 * time.Millisecond, 900 * time.Millisecond, 2 * time.Second, 4900 * time.Millisecond, 8 * time.Second, hungDisk}
	clear(s.world.diskDelays[:])
	s.world.diskDelays[p.rank] = delays[s.rand.IntN(len(delays))]
	s.world.log("each fsync of n%d takes %v", p.rank, s.world.diskDelays[p.rank])
}

// stallDiskBriefly holds up p's writes for less than the failure-detection timeout.
func (s *simulation) stallDiskBriefly(p *process) {
	was := s.world.diskDelays[p.rank]
	s.world.diskDelays[p.rank] = hungDisk
	s.world.run(time.Duration(s.rand.IntN(900)) * time.Millisecond)
	s.world.diskDelays[p.rank] = was
}
