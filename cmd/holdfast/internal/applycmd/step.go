package applycmd

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"holdfast/cmd/holdfast/internal/clusterdir"
	"holdfast/cmd/holdfast/internal/rollout"
)

// identify tells apart the steps of one run: a node may restart twice, but with different settings.
func identify(step rollout.Step) string {
	return fmt.Sprint(step.Action, step.Node, step.Urgent && step.Action == rollout.Reload, step.Config.Files[rollout.EnvFile])
}

// validate has the nodes check the files of all steps, and change nothing.
func (r *run) validate(steps []rollout.Step) {
	files := map[string][]string{} // by node, with those of its earlier steps
	for _, step := range steps {
		if !slices.Contains([]rollout.Action{rollout.Reload, rollout.Start, rollout.Restart}, step.Action) {
			continue
		}
		files[step.Node] = append(files[step.Node], step.Files...)
		if err := r.change(step, "", slices.Concat([]string{"validate", serviceAction(step)}, files[step.Node])...); err != nil {
			r.fail(step, err)
		}
	}
}

// take takes a step, which the later ones follow. If it must be tried again, awaited says why.
func (r *run) take(step rollout.Step, later []rollout.Step) (awaited string, err error) {
	switch {
	case step.Action == rollout.Wait && r.viewErr != nil:
		return fmt.Sprintf("%s (%v)", step, r.viewErr), nil
	case step.Action == rollout.Wait:
		return step.String(), nil
	case r.done[identify(step)]:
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
	switch {
	case step.Action == rollout.Remove:
		if _, err := r.cli("member", "remove", step.Node, "--yes"); err != nil { // the next plan knows the outcome
			awaited = fmt.Sprintf("wait until %s can be removed (%v)", step.Node, err)
		}
	case step.Action == rollout.Stop:
		err = r.change(step, "", "stop")
	case step.Action == rollout.Check:
		err = r.check(step, r.expectation(step))
	case step.StartsTogether:
		err = r.startTogether(step, later)
	default:
		awaited, err = r.install(step)
	}
	r.done[identify(step)] = awaited == ""
	return awaited, err
}

// startTogether starts the node of a step and those of the later steps that must start with it, once all
// have their files. The starts run at once, so that neither a failure nor an interruption leaves one out.
func (r *run) startTogether(step rollout.Step, later []rollout.Step) error {
	steps := slices.DeleteFunc(append(slices.Clone(later), step), func(other rollout.Step) bool { return !other.StartsTogether })
	for _, start := range steps {
		r.progress(start.String())
		if err := r.installFiles(start, r.expectation(start)); err != nil {
			return fmt.Errorf("%s must start too: %w", start.Node, err)
		}
	}
	errs := make([]error, len(steps))
	var wg sync.WaitGroup
	for i, start := range steps {
		wg.Go(func() {
			if _, err := r.machines[start.Node].do(nil, "restart"); err != nil {
				errs[i] = fmt.Errorf("%s has not started: %w", start.Node, err)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w\nStop the other nodes unless you can start it at once: they will serve without its locks", err)
	}
	for i, start := range steps {
		errs[i] = r.check(start, r.expectation(start))
	}
	return errors.Join(errs...)
}

// install installs the files of a step, makes the node read them, and checks the result.
func (r *run) install(step rollout.Step) (awaited string, err error) {
	expected := r.expectation(step)
	if err := r.installFiles(step, expected); err != nil {
		return "", err
	}
	if awaited := r.askConsent(step); awaited != "" { // the installation has taken time
		return awaited, nil
	}
	if step.MustReachActive {
		// The running nodes keep their path until they restart.
		config := step.Config.With(basePathSetting, r.state.Machines[r.informant].Config.Settings[basePathSetting])
		if _, err := r.cliOn(config, step.Node, "status"); err != nil {
			return fmt.Sprintf("wait until the machine of %s reaches the active node (%v)", step.Node, err), nil
		}
	}
	if err := r.change(step, "", serviceAction(step)); err != nil {
		return "", err
	}
	return "", r.check(step, expected)
}

// serviceAction returns the action of node.sh that makes the node read the files of a step.
func serviceAction(step rollout.Step) string {
	if step.Action == rollout.Reload {
		return "reload"
	}
	return "restart"
}

func (r *run) installFiles(step rollout.Step, expected reach) error {
	args := []string{"install_files", serviceAction(step), strconv.FormatBool(step.Package), strconv.FormatBool(step.Urgent)}
	return r.change(step, expected, append(args, step.Files...)...)
}

// change runs an action of node.sh with the files of a step, and passes on its warnings.
func (r *run) change(step rollout.Step, expected reach, args ...string) error {
	files := map[string]string{revisionFile: r.revision, ".expected": string(expected), ".checkunit.sh": checkUnitScript}
	maps.Copy(files, step.Config.Files)
	warnings, err := r.machines[step.Node].do(files, args...)
	r.warn(step.Node, warnings)
	return err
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
