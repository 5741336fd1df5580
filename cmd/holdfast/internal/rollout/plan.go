package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Plan is what remains to be done.
type Plan struct {
	Steps []Step
	// Unreached names the nodes that cannot be reached. The steps are then only those that are safe without them.
	Unreached error
}

// NewPlan returns the steps that make the nodes match the folder, or why it is refused.
func NewPlan(s State) (Plan, error) {
	plan, err := s.plan()
	unknown := s.UnknownRevisions()
	changes := slices.DeleteFunc(slices.Clone(plan.Steps), func(step Step) bool { return step.Action == Wait })
	if len(unknown) == 0 || s.TakeOver || (err == nil && len(changes) == 0) {
		return plan, err
	}
	difference := "This one would:\n" + List(changes)
	if err != nil {
		difference = fmt.Sprintf("This one does not fit them:\n  %v\n", err)
	}
	date, _, _ := strings.Cut(slices.Max(unknown), " ")
	return Plan{}, fmt.Errorf("this folder is behind the nodes: another copy of it was applied at %s. %s"+
		"Use the other copy, or add --take-over to apply this one on purpose", date, difference)
}

func (s *State) plan() (Plan, error) {
	if err := s.check(); err != nil {
		return Plan{}, err
	}
	p := &planner{State: *s, version: s.clusterVersion(), formed: s.hasFormed(), leavers: s.Leavers()}
	p.Machines = maps.Clone(s.Machines)
	unreached := s.unreached()
	if err := p.addSteps(unreached == nil); err != nil {
		return Plan{}, err
	}
	return Plan{p.steps, unreached}, nil
}

// List returns one indented line for each step.
func List(steps []Step) (text string) {
	for _, step := range steps {
		text += "  " + step.String() + "\n"
	}
	return text
}

func joinNames(names []string) string { return strings.Join(names, ", ") }

func (s *State) unreached() (err error) {
	for _, p := range s.Folder.Peers() {
		if reason := s.Machines[p.Name].Unreachable; reason != "" {
			err = errors.Join(err, fmt.Errorf("%s cannot be reached, so it keeps its auth tokens and settings: %s", p.Name, reason))
		}
	}
	if err != nil {
		return fmt.Errorf("%w\nNo node is restarted meanwhile. Apply the folder again when all are back, or see docs/running/production.md#replace-add-or-remove-a-node", err)
	}
	return nil
}

// clusterVersion returns the version in force or, while no node serves, the highest that it can be.
// It is 0 for a new cluster.
func (s *State) clusterVersion() (version int) {
	if s.View != nil {
		return s.View.Version.InForce
	}
	for _, node := range s.Folder.Nodes {
		if m := s.Machines[node.Name()]; m.HasLog || m.HasJournal {
			held, _ := strconv.Atoi(m.Config.Settings[holdSetting]) // 0 if there is none
			if limit := cmp.Or(held, m.Installed); limit != 0 {
				version = min(cmp.Or(version, limit), limit)
			}
		}
	}
	return version
}

// planner builds a plan. Its Machines are as they will be after its steps.
type planner struct {
	State
	version int
	formed  bool
	leavers Peers
	steps   []Step
}

func (p *planner) addSteps(allReached bool) error {
	// Auth tokens come first, because a revocation must not wait for anything.
	for _, want := range p.Folder.Nodes {
		p.reload(want, allReached)
	}
	if tokens, found := p.Folder.Nodes[0].Files[TokensFile]; found {
		for _, leaver := range p.leavers {
			if m, _ := p.leaverMachine(leaver.Name); m.Running {
				p.reload(m.Config.withFile(TokensFile, tokens), allReached)
			}
		}
	}
	if p.Split {
		p.add(Step{Action: Wait, Node: "the nodes", Detail: "to reach each other: more than one is active"})
		return nil
	}
	change, err := p.newMemberChange()
	if err != nil {
		return err
	}
	for _, want := range change.interim {
		m := p.Machines[want.Name()]
		// In priority mode, a node that starts during a partition can become a second active node.
		if m.Unreachable == "" && !m.Running && (allReached || (p.IsRaft() && m.HasLog)) && !(p.formed && m.isBlank()) {
			p.install(Start, want)
		}
	}
	if !allReached {
		return nil
	}
	if !p.formed {
		p.roll(p.Folder.Nodes)
	}
	if p.View == nil {
		p.add(Step{Action: Wait, Node: "a node", Detail: "to become active"})
	}
	if !change.rollsFirst {
		p.retire(change.dead)
	}
	p.repair(change.interim)
	if change.rollsFirst {
		p.roll(change.interim)
		p.join(change.interim)
		p.retire(change.dead)
	}
	p.retire(change.live)
	p.roll(p.Folder.Nodes)
	p.join(p.Folder.Nodes)
	return nil
}

func (p *planner) add(step Step) { p.steps = append(p.steps, step) }

// held returns want with the cluster version held, if the node's program would raise it.
func (p *planner) held(want Config) Config {
	m := p.Machines[want.Name()]
	if p.RaiseVersion || p.version == 0 || want.Settings[holdSetting] != "" || cmp.Or(m.Packaged, m.Installed) <= p.version {
		return want
	}
	return want.With(holdSetting, strconv.Itoa(p.version))
}

// reload plans the changes that need no restart.
func (p *planner) reload(want Config, allReached bool) {
	m := p.Machines[want.Name()]
	if m.Unreachable != "" || m.isBlank() || (!m.Running && allReached) {
		return
	}
	want = p.held(want)
	files := slices.DeleteFunc(changedFiles(m.Config, want), func(name string) bool {
		// The next step of a rotation would cut off a node that has missed this one.
		return (name == EnvFile && !maps.Equal(m.Config.Settings, want.Settings)) || (name == want.secretFile() && !allReached)
	})
	if len(files) == 0 && !m.NeedsReload {
		return
	}
	p.add(Step{Action: Reload, Node: want.Name(), Config: want, Files: files, Detail: joinNames(describeFiles(m.Config, want, files))})
	for _, name := range files {
		m.Config = m.Config.withFile(name, want.Files[name])
	}
	p.Machines[want.Name()] = m
}

// install plans a start or a restart with the files of want, and the package.
func (p *planner) install(action Action, want Config) {
	m := p.Machines[want.Name()]
	want = p.held(want)
	step := Step{Action: action, Node: want.Name(), Config: want, Files: changedFiles(m.Config, want), Package: m.Packaged != 0}
	step.NeedsConsent = m.Running && p.formed
	if action == Start && p.formed && !p.IsRaft() {
		step.MustReachActive = p.View != nil || m.isBlank()
		step.StartsTogether = !step.MustReachActive
	}
	details := describeFiles(m.Config, want, step.Files)
	if step.Package {
		details = slices.Insert(details, 0, "the package")
	}
	step.Detail = joinNames(details)
	p.add(step)
	p.Machines[want.Name()] = Machine{Config: want, Running: true, Enabled: true, Installed: cmp.Or(m.Packaged, m.Installed)}
}

func (p *planner) needsRestart(want Config) bool {
	m := p.Machines[want.Name()]
	return m.Running && (m.NeedsRestart || m.Packaged != 0 || !maps.Equal(m.Config.Settings, p.held(want).Settings))
}

// repair brings every member into the cluster. The waits also follow each start and restart, whose
// node is not ready in the next plan.
func (p *planner) repair(nodes []Config) {
	if p.View == nil {
		return
	}
	for _, want := range nodes {
		if !p.isReady(want.Name()) && p.needsRestart(want) {
			p.install(Restart, want)
		}
	}
	for _, want := range nodes {
		if p.Machines[want.Name()].Running && !p.isReady(want.Name()) {
			p.add(Step{Action: Wait, Node: want.Name(), Detail: "to join the cluster"})
		}
	}
	p.join(slices.DeleteFunc(slices.Clone(nodes), func(want Config) bool { return !p.isMember(want.Name()) }))
}

// roll restarts the nodes that need it, from the last in the list to the first, and the active one last.
func (p *planner) roll(nodes []Config) {
	for _, active := range []bool{false, true} {
		for _, want := range slices.Backward(nodes) {
			if p.needsRestart(want) && active == (p.View != nil && p.View.Active == want.Name()) {
				p.install(Restart, want)
			}
		}
	}
}

// join starts the blank machines among nodes.
func (p *planner) join(nodes []Config) {
	for _, want := range nodes {
		if !p.Machines[want.Name()].Running {
			p.install(Start, want)
		}
	}
}
