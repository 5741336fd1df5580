package metrics_test

import (
	"bytes"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

// fakeLink is one node's end of a peer link. It queues messages until nodePair.run delivers them.
type fakeLink struct {
	queue   [][]byte
	hasBulk bool                     // the node may have more low-priority data, such as a snapshot, to fetch with replica.Pull
	stalled bool                     // messages stay in the queue instead of being delivered
	corrupt func(data []byte) []byte // if set, modifies each message
}

func (l *fakeLink) Push(a replica.Action) bool {
	switch a := a.(type) {
	case replica.Send:
		data := replica.AppendMessage(nil, a.Msg)
		if l.corrupt != nil {
			data = l.corrupt(data)
		}
		l.queue = append(l.queue, data)
		l.hasBulk = l.hasBulk || a.Lane == replica.Bulk
	case replica.Wake:
		l.hasBulk = true
	case replica.CloseLink, replica.Redial:
	default:
		return false
	}
	return true
}

// nodePair is two linked nodes without goroutines: only run advances time and delivers messages.
type nodePair struct {
	nodes  [2]*testNode
	links  [2]*fakeLink
	linkID replica.LinkID
}

func newNodePair(t *testing.T) *nodePair {
	t.Helper()
	p := new(nodePair)
	for i := range p.nodes {
		p.links[i] = new(fakeLink)
		p.nodes[i] = newTestNode(t, func(c *node.Config) {
			m := replica.DefaultConfig()
			m.Names, m.Rank, m.FailbackDelay = []string{"n1", "n2"}, replica.Rank(i), time.Hour
			c.Name, c.Cluster = m.Names[i], &node.Cluster{Machine: m}
		})
		p.nodes[i].Connect(p.links[i])
	}
	p.connect()
	p.run(time.Second)
	if !p.nodes[0].Active().Here || !p.nodes[1].Status().Synced {
		t.Fatalf("n1 is %v, n2 %v", p.nodes[0].Status().Role, p.nodes[1].Status().Role)
	}
	return p
}

// connect opens a new link between the nodes.
func (p *nodePair) connect() {
	p.linkID++
	for i, n := range p.nodes {
		*p.links[i] = fakeLink{}
		n.Step(replica.LinkUp{Link: p.linkID, Dialled: i == 1})
	}
}

// disconnect closes the link and advances time by d.
func (p *nodePair) disconnect(d time.Duration) {
	for i, n := range p.nodes {
		p.links[i].stalled = true
		n.Step(replica.LinkDown{Link: p.linkID})
	}
	p.run(d)
}

// run advances both clocks by d, delivering messages after each step.
func (p *nodePair) run(d time.Duration) {
	const step = 10 * time.Millisecond
	for ; d > 0; d -= step {
		for _, n := range p.nodes {
			n.now = n.now.Add(step)
			n.RunDue()
		}
		for p.deliver(0) || p.deliver(1) {
		}
	}
}

// deliver passes one node's queued messages to the other, and reports whether there was anything to
// do.
func (p *nodePair) deliver(from int) (delivered bool) {
	w := p.links[from]
	if w.stalled {
		return false
	}
	if w.hasBulk {
		w.hasBulk = false
		p.nodes[from].Step(replica.Pull{Link: p.linkID, Max: 1 << 16})
		delivered = true
	}
	queue := w.queue
	w.queue = nil
	for _, data := range queue {
		p.nodes[1-from].Step(replica.Received{Link: p.linkID, Data: data})
	}
	return delivered || len(queue) > 0
}

func (p *nodePair) setStalled(stalled bool) {
	p.links[0].stalled, p.links[1].stalled = stalled, stalled
}

// Replication, switchover and split brain change the metrics of the node concerned.
func TestClusterChangesMetrics(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(p *nodePair)
		of   int
		want map[string]float64
	}{
		"a standby falls behind": {func(p *nodePair) {
			p.links[0].stalled = true
			p.nodes[0].acquire("k")
			p.nodes[0].acquire("l")
			p.run(300 * time.Millisecond)
		}, 0, map[string]float64{`replication_lag_events{peer="n2"}`: 2, `replication_lag_seconds{peer="n2"}`: 0.3}},
		"and catches up": {func(p *nodePair) {
			p.links[0].stalled = true
			p.nodes[0].acquire("k")
			p.run(300 * time.Millisecond)
			p.links[0].stalled = false
			p.run(200 * time.Millisecond)
		}, 0, map[string]float64{`replication_lag_events{peer="n2"}`: 0, `replication_lag_seconds{peer="n2"}`: 0, "seq": 1}},
		"a standby has all": {func(p *nodePair) { p.nodes[0].acquire("k"); p.run(50 * time.Millisecond) }, 1, map[string]float64{"held": 1, "seq": 1}},
		"a peer is gone": {func(p *nodePair) { p.setStalled(true); p.run(1500 * time.Millisecond) }, 0,
			map[string]float64{`peer_up{peer="n2"}`: -1}},
		"a hand-off": {func(p *nodePair) { p.nodes[0].Switchover(""); p.run(time.Second) }, 0,
			map[string]float64{`handoffs_total{result="done"}`: 1, `handoffs_total{result="failed"}`: 0, `role{role="standby"}`: 1}},
		"a hand-off that fails": {func(p *nodePair) {
			p.nodes[0].Switchover("")
			p.setStalled(true)
			p.run(900 * time.Millisecond)
			p.setStalled(false)
			p.run(time.Second)
		}, 0,
			map[string]float64{`handoffs_total{result="done"}`: 0, `handoffs_total{result="failed"}`: 1}},
		"clients that come to a standby": {func(p *nodePair) { p.nodes[1].acquire("k") }, 1,
			map[string]float64{`redirects_total{transport="native"}`: 1, `requests_total{op="acquire",status="moved",transport="native"}`: 1}},
		"an event that does not fit": {func(p *nodePair) {
			token := p.nodes[0].acquire("the-key")
			p.run(50 * time.Millisecond)
			p.links[0].corrupt = func(data []byte) []byte { return bytes.ReplaceAll(data, []byte("the-key"), []byte("no--key")) }
			p.nodes[0].do(locks.Command{Op: locks.OpRelease, Key: []byte("the-key"), Token: token})
			p.run(50 * time.Millisecond)
		}, 1, map[string]float64{"replication_misfits_total": 1}},
		"two actives meet": {func(p *nodePair) {
			p.disconnect(3 * time.Second)
			p.nodes[0].acquire("k")
			p.nodes[1].acquire("k")
			p.connect()
			p.run(3 * time.Second)
		}, 0, map[string]float64{"superseded_total": 1}},
		"two actives meet, and the grant of the other gives way": {func(p *nodePair) {
			p.disconnect(3 * time.Second)
			p.nodes[1].acquire("k")
			p.run(time.Second)
			p.nodes[0].acquire("k")
			p.connect()
			p.run(3 * time.Second)
		}, 0, map[string]float64{"superseded_total": 1, "held": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newNodePair(t)
			before := p.nodes[c.of].scrape(t)
			c.act(p)
			after := p.nodes[c.of].scrape(t)
			for series, want := range c.want {
				_, found := after[series]
				if got := after[series] - before[series]; !found || got < want-0.051 || got > want+0.051 {
					t.Errorf("%s changed by %v, want %v", series, got, want)
				}
			}
		})
	}
}

// The snapshot for an empty standby is counted at the sender only.
func TestSnapshotIsCounted(t *testing.T) {
	p := newNodePair(t)
	if sent := p.nodes[0].scrape(t)["snapshots_total"]; sent != 1 {
		t.Errorf("n1 has sent %v snapshots", sent)
	}
	if sent := p.nodes[1].scrape(t)["snapshots_total"]; sent != 0 {
		t.Errorf("n2 has sent %v snapshots", sent)
	}
}
