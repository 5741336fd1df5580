package membership

import (
	"fmt"
	"slices"
	"strings"
)

// Health is the line that the dashboard and the CLI show before anything else. The zero value means
// that nothing is wrong.
type Health struct {
	State  State
	Detail string // the facts, worst first

	// What Detail states, for callers that add to it.
	NoQuorum     bool
	SilentActive bool   // the node that Observer reports as active does not respond
	Troubled     string // the node whose own report explains State

	stated []Finding // the findings that it lists after that
}

// State names the worst fact about a cluster.
type State string

const (
	NoService          State = "No service"
	SplitBrain         State = "Split brain"
	PossibleSplitBrain State = "Possible split brain"
	Degraded           State = "Degraded" // locks are granted safely, as far as is known
)

// String returns the line, or "" for a healthy cluster.
func (h Health) String() string {
	if h.State == "" {
		return ""
	}
	return string(h.State) + ": " + h.Detail
}

// States reports whether the line lists f, rather than only its cause.
func (h Health) States(f Finding) bool {
	return slices.ContainsFunc(h.stated, func(s Finding) bool { return s.Condition == f.Condition && s.Node.Name == f.Node.Name })
}

// DescribeHealthy returns what follows "Healthy:" in the line of a cluster without problems.
func DescribeHealthy(nodes int) string {
	if nodes == 1 {
		return "the node grants locks."
	}
	return fmt.Sprintf("all %d nodes are in sync.", nodes)
}

// Health summarizes what is wrong with the cluster.
func (c *Cluster) Health() Health {
	h := c.serviceHealth()
	facts := c.absentNodes(h.State)
	if h.Detail != "" {
		facts = slices.Insert(facts, 0, h.Detail)
	}
	for _, condition := range Conditions {
		facts = append(facts, c.describeCondition(condition, &h)...)
	}
	if live, voters := c.countVoters(); h.State != NoService && live < voters && live == voters/2+1 {
		facts = append(facts, fmt.Sprintf("%d of %d voters are left, so one more failure stops the service", live, voters))
	}
	if len(facts) == 0 {
		return Health{}
	}
	h.Detail = strings.Join(facts, "; ") + "."
	return h
}

// describeCondition returns the facts that a condition adds to the line, and records them in h.
func (c *Cluster) describeCondition(condition *Condition, h *Health) (facts []string) {
	var names []string
	for _, n := range c.Nodes {
		for _, f := range c.Failures(n.Name, Healthy) {
			if f.Condition == condition && !f.isImplied(h.State) {
				facts = append(facts, f.String())
				names = append(names, n.Name)
				h.stated = append(h.stated, f)
			}
		}
	}
	if len(names) > 1 && condition.plural != "" {
		return []string{list(names) + " " + condition.plural}
	}
	return facts
}

// serviceHealth reports whether exactly one node grants locks, with at most one fact. If so, the
// state is Degraded, which applies only if there are any facts.
func (c *Cluster) serviceHealth() Health {
	actives := c.names(func(n Node) bool { return n.Active })
	live, voters := c.countVoters()
	refusals := slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Refused })
	switch {
	case len(actives) > 1 && (!c.Raft || refusals):
		return Health{State: SplitBrain, Detail: list(actives) + " are active at the same time, so two clients can hold one lock"}
	case len(actives) > 1:
		return Health{State: Degraded, Detail: list(actives) + " each claim to be active, but only the one with a quorum grants locks"}
	case c.lacksQuorum():
		return Health{State: NoService, NoQuorum: true, Detail: fmt.Sprintf("there is no quorum: %d of %d voters reachable, %d more needed", live, voters, voters/2+1-live)}
	case len(actives) == 1 && c.Has(actives[0], Frozen):
		return Health{State: NoService, Troubled: actives[0], Detail: actives[0] + " " + Frozen.describe(c, c.node(actives[0]))}
	case len(actives) == 1:
		return c.soleActiveHealth(c.node(actives[0]))
	case c.ReportedActive != "":
		return Health{State: Degraded, SilentActive: true, Detail: c.ReportedActive + " is active according to " + c.Observer + ", but does not respond"}
	}
	for _, n := range c.Nodes {
		if text := Ineligible.describe(c, n); text != "" {
			return Health{State: NoService, Troubled: n.Name, Detail: n.Name + " " + text}
		}
	}
	return Health{State: NoService, Detail: "no node is active, so no lock is granted"}
}

// soleActiveHealth looks for signs of a second active node that the observer cannot see.
func (c *Cluster) soleActiveHealth(active Node) Health {
	switch text := BesideRefused.describe(c, active); {
	case text != "":
		h := Health{State: PossibleSplitBrain, Troubled: active.Name, Detail: active.Name + " " + text}
		if c.Raft {
			h.State = Degraded
		}
		return h
	case !c.Raft && 2*len(c.names(isLost)) >= len(c.Nodes)-len(c.names(isStopped)): // a partition is as likely as so many crashes
		return Health{State: PossibleSplitBrain, Detail: active.Name + " is active without a majority, and if the unreachable nodes are running, one of them is active too"}
	}
	return Health{State: Degraded}
}

// isDown reports whether there is no sign that n is running.
func isDown(n Node) bool { return !n.Alive && !n.Refused && !n.Running && !n.Active }

// isStopped reports whether n is down after a graceful shutdown.
func isStopped(n Node) bool { return isDown(n) && n.Stopped }

// isLost reports whether n is down without notice, so that it may only be cut off.
func isLost(n Node) bool { return isDown(n) && !n.Stopped }

// absentNodes describes the nodes that the observer does not reach.
func (c *Cluster) absentNodes(state State) (facts []string) {
	add := func(names []string, singular, plural string) {
		if len(names) == 0 {
			return
		}
		noun := "voters "
		if slices.ContainsFunc(names, func(name string) bool { return c.StatusOf(name) != Voter }) {
			noun = ""
		} else if len(names) == 1 {
			noun = "voter "
		}
		facts = append(facts, noun+subject(names, singular, plural))
	}
	down := c.names(isLost)
	add(down, "is down or cut off from "+c.Observer, "are down or cut off from "+c.Observer)
	if len(down) > 0 && !c.Raft && state == Degraded && !slices.Contains(down, c.ReportedActive) {
		facts = append(facts, "a node that is only cut off may be active too (split brain)")
	}
	add(c.names(func(n Node) bool { return !n.Alive && !n.Refused && (n.Running || n.Active) }),
		"is running, but cut off from "+c.Observer, "are running, but cut off from "+c.Observer)
	stopped := c.names(isStopped)
	add(stopped, "was shut down", "were shut down")
	if len(stopped) > 0 && len(down) == 0 && !c.Raft && state == Degraded {
		facts = append(facts, "a node that runs again but is cut off may be active too (split brain)")
	}
	if state != PossibleSplitBrain {
		add(c.names(func(n Node) bool { return n.Refused }), "is refused by "+c.Observer+", or refuses it", "are refused by "+c.Observer+", or refuse it")
	}
	add(c.Unlisted(), "is a Raft member but not in HOLDFAST_PEERS", "are Raft members but not in HOLDFAST_PEERS")
	return facts
}

func (c *Cluster) countVoters() (live, all int) {
	for _, m := range c.Members {
		if m.Voter {
			all++
			if m.Alive {
				live++
			}
		}
	}
	return live, all
}

// names returns the names of the nodes that match.
func (c *Cluster) names(match func(Node) bool) (names []string) {
	for _, n := range c.Nodes {
		if match(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// subject returns the names followed by the predicate that fits their number.
func subject(names []string, singular, plural string) string {
	if len(names) == 1 {
		return names[0] + " " + singular
	}
	return list(names) + " " + plural
}

// list returns "a", "a and b" or "a, b and c".
func list(names []string) string {
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}
