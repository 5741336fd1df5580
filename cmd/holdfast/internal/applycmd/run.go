package applycmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strconv"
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
	lastLine  string          // of the progress
}

func newRun(a *cli.App) *run {
	return &run{app: a, machines: map[string]*machine{}, done: map[string]bool{}}
}

func (r *run) print(text string) {
	_, _ = r.app.Stdout.Write(escape.Unprintable([]byte(text))) // a closed output must not interrupt a restart
}

// progress prints a line, unless it repeats the last one.
func (r *run) progress(line string) {
	if line != r.lastLine {
		r.print(line + "\n")
	}
	r.lastLine = line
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
		awaited, err := r.take(plan.Steps[0])
		switch {
		case err != nil:
			return fmt.Errorf("%s %s: %w", plan.Steps[0].Action, plan.Steps[0].Node, err)
		case awaited == "":
			deadline = time.Now().Add(waitLimit)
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

// identify tells apart the steps of one run: a node may restart twice, but with different settings.
func identify(step rollout.Step) string {
	return fmt.Sprint(step.Action, step.Node, step.Config.Files[rollout.EnvFile])
}

// take takes a step. If it must be tried again later, awaited says why.
func (r *run) take(step rollout.Step) (awaited string, err error) {
	if step.Action == rollout.Wait && r.viewErr != nil {
		return fmt.Sprintf("%s (%v)", step, r.viewErr), nil
	}
	if step.Action == rollout.Wait {
		return step.String(), nil
	}
	if r.done[identify(step)] {
		return "", fmt.Errorf("this step has not lasted; see journalctl -u holdfastd on %s", step.Node)
	}
	if err := r.recordRevision(); err != nil {
		return "", err
	}
	// The files wait for consent too, so that a node does not keep running beside files that it has not read.
	if awaited := r.askConsent(step); awaited != "" {
		return awaited, nil
	}
	r.progress(step.String())
	files := map[string]string{revisionFile: r.revision}
	maps.Copy(files, step.Config.Files)
	switch step.Action {
	case rollout.Remove:
		_, err = r.cli("member", "remove", step.Node, "--yes")
	case rollout.Stop:
		_, err = r.machines[step.Node].do(files, "stop")
	default:
		awaited, err = r.install(step, files)
	}
	r.done[identify(step)] = awaited == ""
	return awaited, err
}

// install installs the files of a step, and makes the node read them.
func (r *run) install(step rollout.Step, files map[string]string) (awaited string, err error) {
	m, action := r.machines[step.Node], "restart"
	if step.Action == rollout.Reload {
		action = "reload"
	}
	warning, err := m.do(files, slices.Concat([]string{"install_files", action, strconv.FormatBool(step.Package)}, step.Files)...)
	if err != nil {
		return "", err
	}
	if warning != "" {
		r.app.Warn("%s: %s", step.Node, strings.TrimSpace(warning))
	}
	if awaited := r.askConsent(step); awaited != "" { // the installation has taken time
		return awaited, nil
	}
	_, err = m.do(nil, action)
	return "", err
}

// askConsent returns what to wait for, if the step needs the consent of member can-stop and does not get it.
func (r *run) askConsent(step rollout.Step) (awaited string) {
	if !step.NeedsConsent {
		return ""
	}
	if _, err := r.cli("member", "can-stop", step.Node); err != nil {
		return fmt.Sprintf("wait until %s can stop (%v)", step.Node, err)
	}
	return ""
}

// recordRevision adds this run to the folder before it changes any node. A run that takes over also
// adds the revisions of the other copy, which the nodes that it does not change will keep.
func (r *run) recordRevision() error {
	if r.revision != "" {
		return nil
	}
	r.revision = time.Now().UTC().Format(time.RFC3339) + " " + rand.Text()
	revisions := append(r.state.UnknownRevisions(), r.revision)
	r.state.Folder.Revisions = append(r.state.Folder.Revisions, revisions...)
	return clusterdir.Record(r.dir, revisions...)
}
