package applycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/clusterdir"
	"holdfast/cmd/holdfast/internal/rollout"
	"holdfast/internal/base/escape"
	"holdfast/internal/base/explain"
	"holdfast/internal/base/membership"
)

const (
	// waitLimit is how long a run waits for the cluster without completing a step.
	waitLimit    = 2 * time.Minute
	pollInterval = 250 * time.Millisecond
)

// run is one run of apply.
type run struct {
	app      *cli.App
	dir      string
	admin    clusterdir.Admin
	pkg      map[string]string // the package as a file of a request; nil if there is none
	dryRun   bool
	dial     func(host string) connection
	pingHere func(addr string) *cli.PingResult

	state     rollout.State
	machines  map[string]*machine
	informant string          // the node that is asked about the cluster
	viewErr   error           // why the state has no view
	revision  string          // empty until the first change
	done      map[string]bool // the completed steps, by identify
	printed   map[string]bool // lines of progress
	warned    map[string]bool
	roundTrip time.Duration // the longest that the cluster has reported
	failure   error         // once there is one, only urgent steps are taken
}

func newRun(a *cli.App) *run {
	return &run{app: a, machines: map[string]*machine{}, done: map[string]bool{}, printed: map[string]bool{}, warned: map[string]bool{}}
}

func (r *run) print(text string) {
	_, _ = r.app.Stdout.Write(escape.Unprintable([]byte(text))) // a closed output must not interrupt a restart
}

// progress prints a line, unless it has done so since the last completed step.
func (r *run) progress(line string) {
	if !r.printed[line] {
		r.print(line + "\n")
	}
	r.printed[line] = true
}

// warn prints each line of a node's warnings once.
func (r *run) warn(node, warnings string) {
	for line := range strings.Lines(warnings) {
		line = node + ": " + strings.TrimPrefix(strings.TrimSpace(line), "holdfastd: ")
		if !r.warned[line] {
			r.app.Warn("%s", line)
		}
		r.warned[line] = true
	}
}

// atDistance extends a time limit by the round trips between the nodes.
func (r *run) atDistance(limit time.Duration) time.Duration {
	return membership.AtDistance(limit, r.roundTrip)
}

func (r *run) close() {
	for _, m := range r.machines {
		m.conn.close()
	}
}

func (r *run) plan() (rollout.Plan, error) {
	if err := r.observe(); err != nil {
		return rollout.Plan{}, err
	}
	plan, err := rollout.NewPlan(r.state)
	if err == nil && !r.dryRun && r.state.View != nil && !r.state.Folder.Formed {
		r.state.Folder.Formed = true
		err = clusterdir.Record(r.dir, clusterdir.Formed)
	}
	return plan, err
}

func (r *run) apply(ctx context.Context) error {
	err := r.takeSteps(ctx)
	err = errors.Join(r.failure, err)
	if outdated := r.state.WithOutdatedTokens(); err != nil && len(outdated) > 0 && !r.dryRun {
		return fmt.Errorf("%w\nThe folder's auth tokens are not in force on %s, where a revoked one still works", err, strings.Join(outdated, ", "))
	}
	return err
}

// fail records that a step has failed, and keeps this run from repeating it.
func (r *run) fail(step rollout.Step, err error) {
	r.failure = errors.Join(r.failure, fmt.Errorf("%s %s: %w", step.Action, step.Node, err))
	r.done[identify(step)] = true
}

// remaining returns the steps that this run may still take.
func (r *run) remaining(plan rollout.Plan) []rollout.Step {
	return slices.DeleteFunc(slices.Clone(plan.Steps), func(step rollout.Step) bool {
		return r.failure != nil && (!step.Urgent || r.done[identify(step)])
	})
}

// takeSteps validates and prints the plan, and then takes the first step of each new plan until none is left.
func (r *run) takeSteps(ctx context.Context) error {
	plan, err := r.plan()
	if err != nil {
		return err
	}
	r.validate(plan.Steps)
	steps := r.remaining(plan)
	if len(steps) > 0 {
		r.print("Plan:\n" + rollout.List(steps) + "\n")
	} else if plan.Unreached == nil && r.failure == nil {
		r.print("Nothing to do: the nodes match the folder.\n")
	}
	if r.dryRun {
		return plan.Unreached
	}
	for deadline := time.Now().Add(r.atDistance(waitLimit)); len(steps) > 0; steps = r.remaining(plan) {
		awaited, err := r.take(steps[0], steps[1:])
		switch {
		case errors.Is(err, errSuperseded):
			return err
		case err != nil:
			r.fail(steps[0], err)
		case awaited == "":
			deadline = time.Now().Add(r.atDistance(waitLimit))
			clear(r.printed)
		case time.Now().After(deadline):
			r.printStatus()
			return fmt.Errorf("gave up after %s: %s\nFix the cause, and apply the folder again. "+
				"If the nodes' present settings are the cause, stop their services first: a node that is down is repaired at once", explain.ShortDuration(r.atDistance(waitLimit).Round(time.Second)), awaited)
		default:
			r.progress(awaited)
			time.Sleep(pollInterval)
		}
		if err := context.Cause(ctx); err != nil {
			return err
		}
		if plan, err = r.plan(); err != nil {
			return err
		}
	}
	if r.failure == nil {
		r.printStatus()
	}
	if r.failure != nil || plan.Unreached != nil {
		return plan.Unreached
	}
	return clusterdir.ForgetRemoved(r.dir)
}

func (r *run) printStatus() {
	if r.informant == "" {
		return
	}
	status, err := r.cli("status")
	r.print("\n" + status)
	if err != nil {
		r.app.Warn("the status: %v", err)
	}
}
