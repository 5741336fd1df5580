package config

import (
	"fmt"
	"slices"
)

// reservedDescriptors is how many file descriptors clients cannot use, so that a node at its
// connection limit keeps its peer links and files. It covers 64 native connections that are being
// refused, 32 HTTP connections that may turn out to be peers, two links to each of seven peers, and
// 18 for listeners, the log, the data directory and certificates.
const reservedDescriptors = 128

const minSpareDescriptors, maxSpareDescriptors = 96, 1024

// ConnectionLimit returns HOLDFAST_MAX_CONNECTIONS, lowered to fit the file descriptor limit (Go
// has already raised the soft limit to the hard one). Refusing a client with an error message is
// better than a failed accept.
func (c *Config) ConnectionLimit() int {
	return fitConnections(int(c.MaxConnections), c.descriptorsPerConn(), descriptorLimit())
}

func (c *Config) descriptorsPerConn() int {
	if c.forwards() {
		return 3 // the client, the forwarded request, and one to detect a client disconnect
	}
	return 1
}

// SpareConnections returns how many more connections beyond the limit each reserve of the HTTP port has the
// descriptors and the memory to refuse at once.
func (s *Settings) SpareConnections() int {
	used := uint64(s.ConnectionLimit()*s.descriptorsPerConn()) + reservedDescriptors
	spare := max(descriptorLimit(), used) - used
	if s.forwards() {
		spare /= 2 // the addresses of peers have a reserve of their own
	}
	spare = min(spare, maxSpareDescriptors)
	if memory := s.MemoryLimit(); memory > 0 {
		spare = min(spare, uint64(memory>>20))
	}
	return int(spare)
}

// RelaysNative reports whether this node, as a standby, passes native connections to the active node.
func (c *Config) RelaysNative() bool { return c.NativeStandby == "forward" && len(c.Peers) > 0 }

func (c *Config) forwards() bool {
	return (c.HTTPStandby == "forward" && len(c.Peers) > 0) || c.RelaysNative()
}

// fitConnections leaves about an eighth of the descriptors spare, because a TLS client beyond the limit
// needs one until it has had its 503.
func fitConnections(wanted, descriptorsPerConn int, descriptors uint64) int {
	free := max(descriptors, reservedDescriptors) - reservedDescriptors
	free -= min(max(free/8, minSpareDescriptors), maxSpareDescriptors, free-free/4)
	return int(min(uint64(wanted), max(free/uint64(descriptorsPerConn), 1)))
}

// fitLimitsToMemory lowers the default limits so that a full node fits in memory bytes. Keys and
// their holders get about a third of the budget, at 200 bytes each. The remainder is for
// connections, views, snapshots and the garbage collector.
func (s *Settings) fitLimitsToMemory(memory int64) {
	if memory <= 0 {
		return
	}
	const base, raftLog = 32 << 20, 96 << 20
	budget := max(memory-base, memory/4)
	switch {
	case s.Raft(): // the Raft log and its checkpoints are in memory too
		budget = max(memory-base-raftLog, memory/4) / 2
	case len(s.Peers) > 1: // a merge needs room for the local table, the peer's, and a copy of what only the peer has
		budget /= 3
	}
	connection := int64(96 << 10)
	if s.forwards() { // a forwarded request needs a second connection, to the active node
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
		if st := s.lookup(name); !s.IsSet(name) && limit < st.value.Int() {
			st.value.SetInt(limit)
			st.source = sourceMemoryLimit
		}
	}
}

const (
	sourceMemoryLimit   = "memory limit"
	ownerBytesPerHolder = 128 // the ratio that fitLimitsToMemory uses
)

// followKeyLimit raises the default holder limit to the key limit, and the default owner memory
// with it, so that raising HOLDFAST_MAX_KEYS is enough to hold that many keys.
func (s *Settings) followKeyLimit() {
	if !s.IsSet("HOLDFAST_MAX_HOLDERS") && s.MaxKeys > s.MaxHolders {
		s.MaxHolders, s.lookup("HOLDFAST_MAX_HOLDERS").source = s.MaxKeys, "default"
	}
	if least := size(s.MaxHolders) * ownerBytesPerHolder &^ (1<<10 - 1); !s.IsSet("HOLDFAST_MAX_OWNER_BYTES") && least > s.MaxOwnerBytes {
		s.MaxOwnerBytes, s.lookup("HOLDFAST_MAX_OWNER_BYTES").source = least, "default"
	}
}

// deriveLimits sets the default limits, and lists those that the memory limit lowered.
func (s *Settings) deriveLimits() {
	s.fitLimitsToMemory(s.sources.Memory)
	s.followKeyLimit()
	for _, st := range s.settings {
		if st.source == sourceMemoryLimit {
			s.Lowered = append(s.Lowered, st.name+"="+st.displayValue())
		}
	}
	slices.Sort(s.Lowered)
}

// explicitLimits formats, for comparison with peers, the table settings that earlier releases lack.
// Those releases compare the whole text, so a limit at its default is omitted. The default follows
// max_keys, which is compared.
func (s *Settings) explicitLimits() (text string) {
	if s.OwnerOnly == "true" && s.TokensFile != "" { // without that file it has no effect
		text += " owner_only=true"
	}
	if s.IsSet("HOLDFAST_MAX_HOLDERS") {
		text += fmt.Sprintf(" max_holders=%d", s.MaxHolders)
	}
	if s.IsSet("HOLDFAST_MAX_OWNER_BYTES") {
		text += fmt.Sprintf(" max_owner_bytes=%d", s.MaxOwnerBytes)
	}
	return text
}
