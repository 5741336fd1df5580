package config

import (
	"fmt"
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
	if c.forwards() {
		each = 3 // the client's, the one on which the active is asked, and one to see whether the client is still there
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return wanted
	}
	return bounded(wanted, each, limit.Cur)
}

func (c *Config) forwards() bool { return c.HTTPStandby == "forward" && len(c.Peers) > 0 }

func bounded(wanted, each int, descriptors uint64) int {
	if descriptors <= spareDescriptors {
		return 1
	}
	return int(min(uint64(wanted), max((descriptors-spareDescriptors)/uint64(each), 1)))
}

// fitMemory lowers the default limits so that a full node fits in memory bytes. Keys and their holders get about a third of
// the budget at 200 bytes each. What the limits leave is for connections, views, snapshots and the garbage collector.
func (s *Settings) fitMemory(memory int64) {
	if memory <= 0 {
		return
	}
	const base, raftLog = 32 << 20, 96 << 20
	budget := max(memory-base, memory/4)
	if s.Raft() { // its log and checkpoints are in memory too
		budget = max(memory-base-raftLog, memory/4) / 2
	}
	connection := int64(96 << 10)
	if s.forwards() { // a forwarded request has a second one, to the active node
		connection *= 2
	}
	for name, limit := range map[string]int64{
		"HOLDFAST_MAX_KEYS":         budget / 640,
		"HOLDFAST_MAX_KEY_BYTES":    budget / 10 &^ (1<<10 - 1),
		"HOLDFAST_MAX_HOLDERS":      budget / 640,
		"HOLDFAST_MAX_OWNER_BYTES":  budget / 5 &^ (1<<10 - 1),
		"HOLDFAST_MAX_BUFFER_BYTES": budget / 10 &^ (1<<10 - 1),
		"HOLDFAST_HISTORY_BYTES":    memory / 32 &^ (1<<20 - 1),
		"HOLDFAST_MAX_WAITERS":      budget / (4 << 10),
		"HOLDFAST_MAX_CONNECTIONS":  memory / connection,
	} {
		if one := s.named(name); !s.Given(name) && limit < one.value.Int() {
			one.value.SetInt(limit)
			one.source = memorySource
		}
	}
}

const (
	memorySource        = "memory limit"
	ownerBytesPerHolder = 128 // as fitMemory divides the budget
)

// followKeyLimit raises the defaults for holders and owners with the limit above them, so that
// raising HOLDFAST_MAX_KEYS is enough to hold that many keys.
func (s *Settings) followKeyLimit() {
	if !s.Given("HOLDFAST_MAX_HOLDERS") && s.MaxKeys > s.MaxHolders {
		s.MaxHolders, s.named("HOLDFAST_MAX_HOLDERS").source = s.MaxKeys, "default"
	}
	if least := size(s.MaxHolders) * ownerBytesPerHolder &^ (1<<10 - 1); !s.Given("HOLDFAST_MAX_OWNER_BYTES") && least > s.MaxOwnerBytes {
		s.MaxOwnerBytes, s.named("HOLDFAST_MAX_OWNER_BYTES").source = least, "default"
	}
}

// deriveLimits sets the default limits, and lists those that the memory limit lowered.
func (s *Settings) deriveLimits() {
	s.fitMemory(s.sources.Memory)
	s.followKeyLimit()
	for _, one := range s.all {
		if one.source == memorySource {
			s.Lowered = append(s.Lowered, one.name+"="+one.shown())
		}
	}
	slices.Sort(s.Lowered)
}

// explicitLimits describes to peers the table limits that earlier releases do not have. Those compare the
// description as a whole, so a default is left out; it follows max_keys, which is compared.
func (s *Settings) explicitLimits() (text string) {
	if s.Given("HOLDFAST_MAX_HOLDERS") {
		text += fmt.Sprintf(" max_holders=%d", s.MaxHolders)
	}
	if s.Given("HOLDFAST_MAX_OWNER_BYTES") {
		text += fmt.Sprintf(" max_owner_bytes=%d", s.MaxOwnerBytes)
	}
	return text
}
