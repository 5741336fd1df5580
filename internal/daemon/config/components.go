package config

import (
	"net/netip"
	"net/url"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
	"holdfast/internal/replica/link"
	"holdfast/internal/web"
	"holdfast/internal/web/ui"
)

// NodeConfig returns the node's settings. The caller adds the version, storage and a logger.
func (s *Settings) NodeConfig() node.Config {
	return node.Config{
		Name: string(s.Node), Native: string(s.AdvertiseNative), HTTP: toStrings(s.AdvertiseHTTP),
		Table: s.tableConfig(), MoreLimits: s.explicitLimits(), RateLimit: int(s.MaxRequestsPerAddress), Cluster: s.clusterConfig(),
		BufferBytes: int64(s.MaxBufferBytes), HistoryBytes: int64(s.HistoryBytes), AuditPrefixes: literalPrefixes(s.AuditPrefixes),
		LongWaitPrefixes:  literalPrefixes(s.LongWaitPrefixes),
		MaxClusterVersion: new(locks.Version(s.MaxClusterVersion)),
	}
}

// tableConfig returns the lock table's configuration.
func (c *Config) tableConfig() locks.Config {
	t := locks.DefaultConfig()
	t.DefaultLease = c.DefaultLease.Duration()
	t.MaxLease = c.MaxLease.Duration()
	t.ReattachGrace = c.ReattachGrace.Duration()
	t.OwnerOnly = c.OwnerOnly == "true"
	t.MaxKeys = int(c.MaxKeys)
	t.MaxKeyBytes = int64(c.MaxKeyBytes)
	t.MaxAllHolders = int(c.MaxHolders)
	t.MaxOwnerBytes = int64(c.MaxOwnerBytes)
	t.MaxWaiters = int(c.MaxWaiters)
	t.MaxWaitersPerKey = int(c.MaxWaitersPerKey)
	t.MaxPending = int(c.MaxPending)
	return t
}

// WebConfig returns the settings of the HTTP port and the dashboard. The caller adds the node and
// the other runtime dependencies.
func (s *Settings) WebConfig() web.Config {
	cfg := web.Config{
		Hosts: s.knownHosts(), AllowedHosts: toStrings(s.AllowedHosts), TrustedOrigins: toStrings(s.TrustedOrigins),
		MaxPending: int(s.MaxPending), OutputLimit: int(s.OutputLimit),
		BasePath: string(s.BasePath), MaxWait: s.HTTPMaxWait.Duration(), MessageRate: int(s.WSMessageRate),
		UI: ui.Config{Mode: uiModes[s.UI], Limits: s.tableConfig(), MaxConnections: s.ConnectionLimit()},
	}
	for _, p := range s.TrustedProxies {
		cfg.TrustedProxies = append(cfg.TrustedProxies, netip.Prefix(p))
	}
	if len(s.Peers) > 0 {
		cfg.UI.Replication = string(s.Replication)
		if s.HTTPStandby == "forward" {
			cfg.Standby = web.Forward
		}
	}
	for _, st := range s.settings {
		cfg.UI.Settings = append(cfg.UI.Settings, ui.Setting{Name: st.name, Value: st.displayValue(), Source: st.source})
	}
	return cfg
}

var uiModes = map[choice]ui.Mode{"full": ui.Full, "readonly": ui.ReadOnly, "off": ui.Off}

// clusterConfig returns the node's cluster configuration, or nil for a standalone node.
func (c *Config) clusterConfig() *node.Cluster {
	if len(c.Peers) == 0 {
		return nil
	}
	m := replica.DefaultConfig()
	m.Rank, m.Names = replica.Rank(c.Peers.rank(c.Node)), c.Peers.names()
	m.Heartbeat, m.FailureTimeout = c.Heartbeat.Duration(), c.Suspicion.Duration()
	m.StartGrace, m.FailbackDelay = c.StartGrace.Duration(), c.TakebackDelay.Duration()
	m.Preempt, m.Ack = c.Preempt == "true", c.Replication == "ack"
	return &node.Cluster{Machine: m}
}

// LinkConfig returns the settings of the peer links. The caller adds secrets, TLS and a logger.
func (c *Config) LinkConfig() link.Config {
	// Pace is the minimum interval between event batches, and so a standby's lag under load. With ack a batch
	// leaves earlier if everything before it is acknowledged.
	cfg := link.Config{Rank: replica.Rank(c.Peers.rank(c.Node)), Timeout: c.Suspicion.Duration(), Pace: 2 * time.Millisecond, Raft: c.Raft()}
	if c.Replication == "ack" {
		cfg.Pace = time.Millisecond // longer than a standby's fsync, so that on a LAN the acknowledgements set the pace
	}
	for _, p := range c.Peers {
		cfg.Peers = append(cfg.Peers, link.Peer{Name: string(p.name), URL: string(p.url)})
	}
	return cfg
}

// PeerURLs returns the URLs in HOLDFAST_PEERS by node name.
func (c *Config) PeerURLs() map[string]*url.URL {
	urls := map[string]*url.URL{}
	for _, p := range c.Peers {
		urls[string(p.name)] = p.url.parsed()
	}
	return urls
}
