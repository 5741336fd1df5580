package metrics

import (
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holdfast/internal/base/membership"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/storage/journal"
)

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("holdfast_"+name, help, labels, nil)
}

var (
	buildInfoDesc       = newDesc("build_info", "1, with the version of the program and of Go as labels.", "version", "go_version")
	roleDesc            = newDesc("role", "1 for the role that the node is in, 0 for the others.", "role")
	epochDesc           = newDesc("epoch", "The epoch that the node serves or follows. It rises with each new active node.")
	seqDesc             = newDesc("seq", "Events of this epoch that the node has decided or applied.")
	clusterVersionDesc  = newDesc("cluster_version", "The cluster version in force. It rises once every node supports a higher one.")
	peerUpDesc          = newDesc("peer_up", "1 if the peer responded within the failure-detection timeout, else 0.", "peer")
	clockSkewDesc       = newDesc("peer_clock_skew_seconds", "How far the peer's clock was ahead of this node's when last heard.", "peer")
	lagSecondsDesc      = newDesc("replication_lag_seconds", "How long the peer has been behind this node; 0 if it is in sync.", "peer")
	lagEventsDesc       = newDesc("replication_lag_events", "Events that the peer is behind this node, within one epoch.", "peer")
	divergenceDesc      = newDesc("replication_misfits_total", "Replicated events that revealed a state divergence, which a snapshot repairs.")
	roleChangesDesc     = newDesc("role_changes_total", "Changes of this node's role.", "to", "reason")
	keysDesc            = newDesc("keys", "Keys with a holder, a waiter or a resource.")
	heldDesc            = newDesc("held", "Grants that are held.")
	waitersDesc         = newDesc("waiters", "Queued acquires.")
	resourcesDesc       = newDesc("resources", "Resources of all pools.", "state")
	connectionsDesc     = newDesc("connections", "Connected clients; for HTTP, requests in flight.", "transport")
	requestsDesc        = newDesc("requests_total", "Requests that the lock table has answered.", "transport", "op", "status")
	requestDurationDesc = newDesc("request_duration_seconds", "Time until a request was answered or queued.", "transport", "op")
	acquireWaitDesc     = newDesc("acquire_wait_seconds", "Time that acquires spent in the queue.", "result")
	holdTimeDesc        = newDesc("hold_seconds", "Hold time of the grants that ended on this node.")
	redirectsDesc       = newDesc("redirects_total", "Requests that were sent to another node.", "transport")
	snapshotsDesc       = newDesc("snapshots_total", "Snapshots sent to peers.")
	switchoversDesc     = newDesc("handoffs_total", "Switchovers started by this node.", "result")
	slowConsumersDesc   = newDesc("slow_consumers_total", "Clients disconnected because they did not read.")
	expiredDesc         = newDesc("expired_total", "Grants whose lease expired.")
	forcedDesc          = newDesc("forced_total", "Grants that an operator ended at this node.")
	supersededDesc      = newDesc("superseded_total", "Grants dropped in the merge after a split brain.")
	longestWaitDesc     = newDesc("longest_wait_seconds", "Age of the oldest wait in progress, except under HOLDFAST_LONG_WAIT_PREFIXES.")
	deadlocksDesc       = newDesc("suspected_deadlocks", "Groups of owners that have waited for each other for at least 5 s.")
	historySizeDesc     = newDesc("history_bytes", "Memory used by the history of holds and waits.")
	auditDropsDesc      = newDesc("audit_dropped_total", "Audit lines dropped because the log was too slow.")
	authFailuresDesc    = newDesc("auth_failures_total", "Requests and connections refused for identity, scope, prefix or ownership, on any transport.")
	limitRejectionsDesc = newDesc("limit_rejections_total", "Requests and connections refused because of a limit.", "limit")
	journalSizeDesc     = newDesc("journal_bytes", "Size of the journal file; 0 without a journal.")
	journalSyncsDesc    = newDesc("journal_syncs_total", "Journal fsync calls.")
	journalSyncTimeDesc = newDesc("journal_sync_seconds_total", "Total time spent in journal fsync calls.")
	journalFailuresDesc = newDesc("journal_failures_total", "Failed or stalled journal writes.")
	journalSlowDiskDesc = newDesc("journal_slow_disk", "1 if responses wait for the journal, and a write to it was slow in the last 10 s or is overdue, else 0.")
	certExpiryDesc      = newDesc("certificate_expiry_timestamp_seconds", "Earliest expiry in the TLS certificate's chain, up to its root, in Unix time; absent without TLS.")
	certWarningDesc     = newDesc("certificate_warning", "1 if peers may refuse the TLS certificate, or its files can't be used; absent without TLS.")
	tokenAheadDesc      = newDesc("token_ahead_seconds", "By how much the fencing tokens are ahead of the clock that they follow.")
)

// tableLimitLabels maps the table's limit errors to values of the "limit" label.
var tableLimitLabels = map[locks.Code]string{
	locks.LimitKeys: "keys", locks.LimitKeyBytes: "key_bytes", locks.LimitWaiters: "waiters",
	locks.LimitKeyWaiters: "waiters_per_key", locks.LimitHolders: "holders", locks.LimitPending: "pending",
	locks.LimitRequests: "requests_per_address", locks.BadLease: "lease",
	locks.LimitAllHolders: "all_holders", locks.LimitOwnerBytes: "owner_bytes", locks.LimitDisk: "disk",
}

// transportLimitLabels does the same for limits that the transports enforce. The limit on pending
// requests shares its label with the table's.
var transportLimitLabels = [node.NumLimits]string{
	node.LimitConnections: "connections", node.LimitAddressConnections: "connections_per_address",
	node.LimitPending: tableLimitLabels[locks.LimitPending], node.LimitOutput: "output", node.LimitPipelined: "pipelined",
	node.LimitBuffers: "buffers", node.LimitViews: "views", node.LimitPrefixes: "prefixes",
}

// transports lists the values of the "transport" label. All are always exported.
var transports = []string{"native", "http", "ws"}

// collector reads a node's state and counters at each scrape.
type collector struct {
	node        *node.Node
	certificate func() Certificate // nil without TLS
	journal     *journal.Log       // nil without a journal
}

// Describe implements prometheus.Collector. It describes nothing, so that there is no second list of
// the metrics to maintain. The registry still checks the consistency of each scrape.
func (c *collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	out := emitter(to)
	f := c.node.Metrics()
	out.gauge(buildInfoDesc, 1, c.node.Status().Version, runtime.Version())
	out.emitState(f)
	out.emitCounters(f)
	for i := range f.Traffic {
		out.emitTraffic(&f.Traffic[i], f.Transports.Redirected)
	}
	out.emitWaitAndHoldTimes(f)
	out.gauge(longestWaitDesc, c.node.LongestWait().Seconds())
	out.gauge(deadlocksDesc, float64(len(c.node.Deadlocks())))
	out.gauge(historySizeDesc, float64(c.node.History().Bytes()))
	out.counter(auditDropsDesc, c.node.Audit().Dropped())
	out.emitRaft(f)
	out.emitPeers(c.node.Members())
	out.emitJournal(c.journal)
	_, cluster := c.node.Observe()
	out.emitHealth(cluster)
	out.gauge(journalSlowDiskDesc, oneIf(cluster.Has(cluster.Observer, membership.SlowJournal)))
	if c.certificate != nil {
		cert := c.certificate()
		out.gauge(certExpiryDesc, float64(cert.Expires.Unix()))
		out.gauge(certWarningDesc, oneIf(cert.HasWarning))
	}
	by := c.node.SessionsByTransport()
	for _, t := range transports {
		out.gauge(connectionsDesc, float64(by[t]), t)
	}
}

// emitter receives the metrics of one scrape.
type emitter chan<- prometheus.Metric

func (e emitter) gauge(d *prometheus.Desc, v float64, labels ...string) {
	e <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

func (e emitter) counter(d *prometheus.Desc, v uint64, labels ...string) {
	e <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
}

// emitState emits the gauges for the node's current state.
func (e emitter) emitState(f *node.Metrics) {
	for _, r := range []node.Role{node.Active, node.Standby, node.Joining, node.Stopping} {
		e.gauge(roleDesc, oneIf(f.Role == r), r.String())
	}
	e.gauge(epochDesc, float64(f.Epoch))
	e.gauge(seqDesc, float64(f.Seq))
	e.gauge(clusterVersionDesc, float64(f.ClusterVersion))
	e.gauge(keysDesc, float64(f.Stats.Keys))
	e.gauge(heldDesc, float64(f.Stats.Held))
	e.gauge(waitersDesc, float64(f.Stats.Waiters))
	for state, count := range f.Stats.Resources {
		e.gauge(resourcesDesc, float64(count), locks.ResourceState(state).String())
	}
	e.gauge(tokenAheadDesc, f.TokenAhead.Seconds())
}

// emitCounters emits the counters since the node started.
func (e emitter) emitCounters(f *node.Metrics) {
	refused := map[string]uint64{}
	for code, name := range tableLimitLabels {
		refused[name] += f.Replies(code)
	}
	for l, name := range transportLimitLabels[1:] {
		refused[name] += f.Transports.Limited[l+1]
	}
	for name, times := range refused {
		e.counter(limitRejectionsDesc, times, name)
	}
	e.counter(expiredDesc, f.Expired)
	e.counter(forcedDesc, f.Replies(locks.ForceDone))
	e.counter(supersededDesc, f.Superseded)
	e.counter(divergenceDesc, f.DivergentEvents)
	e.counter(authFailuresDesc, f.Transports.AuthRefused)
	e.counter(slowConsumersDesc, f.Transports.Limited[node.LimitOutput])
	e.counter(snapshotsDesc, f.Transfers.Snapshots)
	e.counter(switchoversDesc, f.Transfers.Switchovers, "done")
	e.counter(switchoversDesc, f.Transfers.FailedSwitchovers, "failed")
	for change, times := range f.RoleChanges {
		e.counter(roleChangesDesc, times, change.To.String(), change.Reason)
	}
}

// emitPeers emits the gauges for each other node.
func (e emitter) emitPeers(members []node.Member) {
	for i := range members {
		if m := &members[i]; !m.Self {
			e.gauge(peerUpDesc, oneIf(m.Alive), m.Name)
			e.gauge(clockSkewDesc, m.Skew.Seconds(), m.Name)
			e.gauge(lagSecondsDesc, m.Lag.Seconds(), m.Name)
			e.gauge(lagEventsDesc, float64(m.Behind), m.Name)
		}
	}
}

// emitJournal emits the journal's metrics, which are zero if j is nil.
func (e emitter) emitJournal(j *journal.Log) {
	var n journal.Counts
	if j != nil {
		n = j.Counts()
	}
	e.gauge(journalSizeDesc, float64(n.Bytes))
	e.counter(journalSyncsDesc, n.Syncs)
	e <- prometheus.MustNewConstMetric(journalSyncTimeDesc, prometheus.CounterValue, n.SyncTime.Seconds())
	e.counter(journalFailuresDesc, n.Failures)
}

// histogram emits s, with the buckets up to longest.
func (e emitter) histogram(d *prometheus.Desc, s *locks.Histogram, longest time.Duration, labels ...string) {
	buckets := map[float64]uint64{}
	var sum uint64
	for i, bound := range locks.HistogramBounds {
		if bound <= longest {
			sum += s.Counts[i]
			buckets[bound.Seconds()] = sum
		}
	}
	e <- prometheus.MustNewConstHistogram(d, s.Total(), s.Sum/1e9, buckets, labels...)
}

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
