package membership

import (
	"cmp"
	"slices"
)

// Finding is a condition that holds for a node.
type Finding struct {
	*Condition
	Node Node
	Text string // follows the node's name
}

// String returns the finding as a sentence without its full stop.
func (f Finding) String() string {
	if f.Warning {
		return f.Node.Name + ": " + f.Text + "; " + f.Advice
	}
	return f.Node.Name + " " + f.Text
}

// isImplied reports whether the health line has f or its cause already.
func (f Finding) isImplied(state State) bool {
	if f.implied == nil {
		return !f.Node.Alive
	}
	return f.implied(f.Node, state)
}

// findings returns the conditions that hold for n, in the order of Conditions.
func (c *Cluster) findings(n Node) (all []Finding) {
	for _, condition := range Conditions {
		if text := condition.describe(c, n); text != "" {
			all = append(all, Finding{condition, n, text})
		}
	}
	return all
}

// Has reports whether a condition holds for the named node.
func (c *Cluster) Has(name string, condition *Condition) bool {
	return condition.describe(c, c.node(name)) != ""
}

// Failures returns the findings that fail a check for the named node.
func (c *Cluster) Failures(name string, check Check) []Finding {
	return slices.DeleteFunc(c.findings(c.node(name)), func(f Finding) bool { return f.Fails&check == 0 })
}

// Passes reports whether the named node passes a check.
func (c *Cluster) Passes(name string, check Check) bool {
	return len(c.Failures(name, check)) == 0 && (check&Serving == 0 || c.node(name).Active)
}

// Warnings returns the warnings of all nodes. A difference between two nodes is reported once, for the
// node that differs from more others.
func (c *Cluster) Warnings() (all []Finding) {
	nodes := slices.Clone(c.Nodes)
	slices.SortStableFunc(nodes, func(a, b Node) int { return cmp.Compare(len(b.AuthDiffersFrom), len(a.AuthDiffersFrom)) })
	for i, n := range nodes {
		n.AuthDiffersFrom = slices.DeleteFunc(slices.Clone(n.AuthDiffersFrom), func(name string) bool {
			return slices.ContainsFunc(nodes[:i], func(earlier Node) bool {
				return earlier.Name == name && slices.Contains(earlier.AuthDiffersFrom, n.Name)
			})
		})
		for _, f := range c.findings(n) {
			if f.Warning {
				all = append(all, f)
			}
		}
	}
	return all
}
