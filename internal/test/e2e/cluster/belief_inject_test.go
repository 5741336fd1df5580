//go:build linux

package cluster

import "time"

var nodeFaultKinds = []string{"crash", "restart", "freeze", "power", "switchover"}

// injectNodeFault injects a fault that lasts for about span, and returns when all nodes are in sync
// again. Unless the cluster is lossy, it injects nothing that may lose a lock.
func (c *relayedCluster) injectNodeFault(kind string, span time.Duration) {
	active := c.awaitLeader(c.nodes...)
	standbys := c.nodesExcept(active)
	n := pick(c.rand, active, c.randomNode())
	if kind == "switchover" {
		n = pick(c.rand, standbys...)
	} else if !c.draws.on("lossy") && !c.draws.activeSurvives(kind) {
		if kind == "power" || len(standbys) == 0 {
			return
		}
		n = pick(c.rand, standbys...)
	}
	c.t.Logf("%s: %s of %s for %v; %s is active", time.Now().Format(time.StampMilli), kind, n.name, span.Round(time.Millisecond), active.name)
	switch kind {
	case "crash":
		n.kill()
	case "power":
		c.killAll()
	case "restart":
		if code := n.stop(); code != 0 {
			c.t.Errorf("%s exited with code %d", n.name, code)
		}
	case "freeze":
		n.pause()
	case "switchover":
		c.switchOver(n)
		span = 0
	}
	time.Sleep(span)
	if kind == "freeze" {
		n.resume()
	}
	c.startStoppedNodes()
}

// activeSurvives reports whether docs/reference/guarantees.md promises that nothing is lost if the fault hits
// the active node while all others are in sync.
func (d draws) activeSurvives(kind string) bool {
	switch mode := d["mode"]; {
	case mode == "raft":
		return true
	case kind == "freeze":
		return mode == "single"
	case kind == "restart":
		return mode != "single" || d["JOURNAL"] != "off"
	case kind == "power" || mode == "single":
		return d["JOURNAL"] == ""
	default:
		return mode == "ack"
	}
}
