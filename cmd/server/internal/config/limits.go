package config

import (
	"slices"
	"syscall"
)

// spareDescriptors is for what is not a client, so that a node that is full of clients keeps its links and its files: 64
// connections on the native port that are being told that there is no place, 32 on the HTTP port that may be peers, two
// links to each of seven peers, and 18 for listeners, the log, the data directory and certificates.
const spareDescriptors = 128

// Connections is how many connections can be served: as many as were asked for, unless the process may not have that many
// file descriptors (Go has raised the soft limit to the hard one by now). Refusing a client in so many words is better than
// an accept that fails for want of a descriptor.
func (c *Config) Connections() int {
	wanted, each := int(c.MaxConnections), 1
	if c.HTTPStandby == "forward" && len(c.Peers) > 0 {
		each = 3 // the client's, the one on which the active is asked, and one to see whether the client is still there
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return wanted
	}
	return bounded(wanted, each, limit.Cur)
}

func bounded(wanted, each int, descriptors uint64) int {
	if descriptors <= spareDescriptors {
		return 1
	}
	return int(min(uint64(wanted), max((descriptors-spareDescriptors)/uint64(each), 1)))
}

// fitMemory lowers the default limits so that a full node fits in memory bytes. Keys get about a third of the budget at
// their usual 200 bytes, which leaves room for long owners, snapshots and the garbage collector.
func (s *Settings) fitMemory(memory int64) {
	if memory <= 0 {
		return
	}
	const base, raftLog = 32 << 20, 96 << 20
	budget := max(memory-base, memory/4)
	if s.Raft() { // its log and checkpoints are in memory too
		budget = max(memory-base-raftLog, memory/4) / 2
	}
	for name, limit := range map[string]int64{
		"HOLDFAST_MAX_KEYS":        budget / 640,
		"HOLDFAST_MAX_KEY_BYTES":   budget / 10 &^ (1<<10 - 1),
		"HOLDFAST_HISTORY_BYTES":   memory / 32 &^ (1<<20 - 1),
		"HOLDFAST_MAX_WAITERS":     budget / (4 << 10),
		"HOLDFAST_MAX_CONNECTIONS": memory / (96 << 10),
	} {
		if one := s.named(name); !s.Given(name) && limit < one.value.Int() {
			one.value.SetInt(limit)
			one.source = "memory limit"
			s.Lowered = append(s.Lowered, name+"="+one.shown())
		}
	}
	slices.Sort(s.Lowered)
}
