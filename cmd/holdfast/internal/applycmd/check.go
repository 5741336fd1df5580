package applycmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/rollout"
)

// reach says from where a node has responded: it has one of the digits below for each of its targets.
// A machine keeps it for the next run while a check is outstanding.
type reach string

const (
	fromNowhere = '0' + iota
	fromItself
	fromOtherNode
	fromOperator
)

// retryPeriod allows for a failover, during which a standby cannot forward. It is shorter than the
// delay after which a preferred node becomes active again.
const retryPeriod = 2 * time.Second

// expectation returns what the check after a step must find, or "" if it only warns. It precedes the step.
func (r *run) expectation(step rollout.Step) reach {
	m := r.state.Machines[step.Node]
	after := r.targets(step.Config)
	var expected []byte
	switch {
	case step.Action == rollout.Start && (len(step.Files) > 0 || step.Package || m.Expected != ""):
		for _, t := range after {
			expected = append(expected, fromItself)
			if t.shared || len(t.addrs) == 0 { // a load balancer may wait for an active node
				expected[len(expected)-1] = fromNowhere
			}
		}
	case !m.Running:
	case len(m.Expected) == len(after):
		return reach(m.Expected)
	case !step.Urgent:
		before := r.targets(r.runningConfig(step))
		for i, result := range r.probe(step.Node, before) {
			if step.Action == rollout.Restart && !slices.Equal(before[i].addrs, after[i].addrs) { // it may be meant for other clients
				result.from = min(result.from, fromOtherNode)
			}
			expected = append(expected, result.from)
		}
	}
	return reach(expected)
}

// runningConfig returns the settings of a running node before a step, or the folder's if those are damaged.
func (r *run) runningConfig(step rollout.Step) rollout.Config {
	if config := r.state.Machines[step.Node].Config; config.Self().Name == step.Node {
		return config
	}
	return step.Config
}

// check connects to the node of a step that has been taken, and undoes the step if clients have lost the node.
func (r *run) check(step rollout.Step, expected reach) error {
	config := step.Config
	if step.Action == rollout.Reload {
		if !r.state.Machines[step.Node].Running || !r.state.Folder.Peers().Has(step.Node) {
			return nil
		}
		config = r.runningConfig(step)
	}
	for deadline := time.Now().Add(r.atDistance(retryPeriod)); ; time.Sleep(pollInterval) {
		isLast := time.Now().After(deadline) // behind a firewall, one probe can outlast the period
		problems, warnings := judge(r.probe(step.Node, r.targets(config)), expected)
		switch {
		case len(problems) == 0:
			r.warn(step.Node, strings.Join(warnings, "\n"))
			return r.change(step, "", "confirm")
		case isLast:
			return fmt.Errorf("clients cannot connect to %s:\n  %s\n%s\nCorrect the addresses or certificates in its folder. "+
				"If the change is meant, give it to the clients and to admin.env first", step.Node, strings.Join(problems, "\n  "), r.undo(step, expected))
		}
	}
}

// judge returns a line for each target that is worse than expected, and for each other one that no other machine reaches.
func judge(results []result, expected reach) (problems, warnings []string) {
	for i, result := range results {
		switch {
		case i < len(expected) && result.from < expected[i]:
			problems = append(problems, cmp.Or(result.why, "admin.env no longer lists it"))
		case result.why == "" || result.from >= fromOtherNode:
		case result.from == fromItself:
			warnings = append(warnings, "warning: only the node itself can connect, so check that the firewall admits the clients: "+result.why)
		default:
			warnings = append(warnings, "warning: clients cannot connect: "+result.why)
		}
	}
	return slices.Compact(problems), warnings
}

// undo takes back a step, and returns a sentence about the node's state.
func (r *run) undo(step rollout.Step, expected reach) string {
	m := r.machines[step.Node]
	switch {
	case step.Action != rollout.Start:
		text, err := m.do(nil, "restore")
		return strings.TrimSpace(cmp.Or(err, errors.New(text)).Error())
	case r.state.View == nil:
		return "The node keeps running, because no other one is active."
	}
	if err := r.change(step, expected, "stop"); err != nil {
		return fmt.Sprintf("Stop its service, or it may become the active node (%v).", err)
	}
	return "The node is stopped again."
}
