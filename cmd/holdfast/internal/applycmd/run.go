package applycmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/clusterdir"
	"holdfast/cmd/holdfast/internal/rollout"
	"holdfast/internal/base/escape"
	"holdfast/internal/base/explain"
)

const (
	// waitLimit is how long a run waits for the cluster without completing a step.
	waitLimit    = 2 * time.Minute
	pollInterval = 250 * time.Millisecond
)

// run is one run of apply.
type run struct {
	app        *cli.App
	dir        string
	adminToken string
	pkg        map[string]string // the package as a file of a request; nil if there is none
	dryRun     bool
	dial       func(host string) connection

	state     rollout.State
	machines  map[string]*machine
	informant string          // the node that is asked about the cluster
	viewErr   error           // why the state has no view
	revision  string          // empty until the first change
	done      map[string]bool // the completed steps, by identify
	printed   map[string]bool // lines of progress
}

func newRun(a *cli.App) *run {
	return &run{app: a, machines: map[string]*machine{}, done: map[string]bool{}, printed: map[string]bool{}}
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
	if outdated := r.state.WithOutdatedTokens(); err != nil && len(outdated) > 0 {
		return fmt.Errorf("%w\nThe folder's auth tokens are not in force on %s, where a revoked one still works", err, strings.Join(outdated, ", "))
	}
	return err
}

// takeSteps prints the plan, and then takes the first step of each new plan until none is left.
func (r *run) takeSteps(ctx context.Context) error {
	plan, err := r.plan()
	if err != nil {
		return err
	}
	if len(plan.Steps) > 0 {
		r.print("Plan:\n" + rollout.List(plan.Steps) + "\n")
	} else if plan.Unreached == nil {
		r.print("Nothing to do: the nodes match the folder.\n")
	}
	if r.dryRun {
		return plan.Unreached
	}
	for deadline := time.Now().Add(waitLimit); len(plan.Steps) > 0; {
		awaited, err := r.take(plan.Steps[0], plan.Steps[1:])
		switch {
		case err != nil:
			return fmt.Errorf("%s %s: %w", plan.Steps[0].Action, plan.Steps[0].Node, err)
		case awaited == "":
			deadline = time.Now().Add(waitLimit)
			clear(r.printed)
		case time.Now().After(deadline):
			r.printStatus()
			return fmt.Errorf("gave up after %s: %s\nFix the cause, and apply the folder again. "+
				"If the nodes' present settings are the cause, stop their services first: a node that is down is repaired at once", explain.ShortDuration(waitLimit), awaited)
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
	r.printStatus()
	return plan.Unreached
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
