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
	unreached := s.unreached()
	p := &planner{State: *s, version: s.clusterVersion(), formed: s.hasFormed(), allReached: unreached == nil, leavers: s.Leavers()}
	p.Machines = maps.Clone(s.Machines)
	if err := p.addSteps(); err != nil {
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
		return fmt.Errorf("%w\nNo node is restarted until all can be reached", err)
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
	version            int
	formed, allReached bool
	leavers            Peers
	steps              []Step
}

// addSteps has the order that the help of apply describes.
func (p *planner) addSteps() error {
	p.reloadTokens()
	p.reloadOtherFiles()
	if p.Split {
		p.add(Step{Action: Wait, Node: "the nodes", Detail: "to reach each other: more than one is active"})
		return nil
	}
	change, err := p.newMemberChange()
	if err != nil {
		return err
	}
	p.startStopped(change.interim)
	if !p.allReached {
		return nil
	}
	if p.View == nil {
		p.add(Step{Action: Wait, Node: "a node", Detail: "to become active"})
	}
	p.retire(change.leaveFirst)
	p.repair(change.interim)
	if change.growsFirst {
		p.update(change.interim)
	}
	p.retire(change.leaveLast)
	p.update(p.Folder.Nodes)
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

// takesReloads reports whether the machine gets files without a start or a restart.
func (p *planner) takesReloads(m Machine) bool {
	return m.Unreachable == "" && !m.isBlank() && (m.Running || !p.allReached)
}

// reloadTokens gives every node its auth tokens, and nothing else: a revocation must not wait for, or fail with, another change.
func (p *planner) reloadTokens() {
	nodes := slices.Clone(p.Folder.Nodes)
	if tokens, found := nodes[0].Files[TokensFile]; found {
		for _, leaver := range p.leavers {
			if m, _ := p.leaverMachine(leaver.Name); m.Running {
				nodes = append(nodes, m.Config.withFile(TokensFile, tokens))
			}
		}
	}
	for _, want := range nodes {
		m := p.Machines[want.Name()]
		files := slices.DeleteFunc(changedFiles(m.Config, want), func(name string) bool { return !want.hasTokensIn(name) })
		if p.takesReloads(m) && (len(files) > 0 || m.NeedsReload) {
			p.reload(Step{Config: want, Files: files, Urgent: true})
		}
	}
}

// reloadOtherFiles plans the remaining changes that need no restart, and the checks that an earlier run has not completed.
func (p *planner) reloadOtherFiles() {
	for _, want := range p.Folder.Nodes {
		m, held := p.Machines[want.Name()], p.held(want)
		files := slices.DeleteFunc(changedFiles(m.Config, held), func(name string) bool {
			// The next step of a rotation would cut off a node that has missed this one.
			return (name == EnvFile && !maps.Equal(m.Config.Settings, held.Settings)) || (name == want.secretFile() && !p.allReached)
		})
		switch {
		case p.takesReloads(m) && len(files) > 0:
			p.reload(Step{Config: held, Files: files})
		case m.Running && m.Expected != "" && !p.needsRestart(want):
			p.add(Step{Action: Check, Node: want.Name(), Config: held})
		}
	}
}

func (p *planner) reload(step Step) {
	step.Action, step.Node = Reload, step.Config.Name()
	m := p.Machines[step.Node]
	step.Detail = joinNames(describeFiles(m.Config, step.Config, step.Files))
	p.add(step)
	for _, name := range step.Files {
		m.Config = m.Config.withFile(name, step.Config.Files[name])
	}
	p.Machines[step.Node] = m
}

// startStopped plans what need not wait for an active node: the starts of nodes with locks, and every step of a new cluster.
func (p *planner) startStopped(nodes []Config) {
	for _, want := range nodes {
		m := p.Machines[want.Name()]
		switch {
		case !p.allReached && !(p.IsRaft() && m.HasLog): // in priority mode, a start during a partition can give a second active node
		case !m.Running && !(p.formed && m.isBlank()):
			p.install(Start, want)
		case !p.formed && p.needsRestart(want):
			p.install(Restart, want)
		}
	}
}

// install plans a start or a restart with the files of want, and the package.
func (p *planner) install(action Action, want Config) {
	m := p.Machines[want.Name()]
	want = p.held(want)
	step := Step{Action: action, Node: want.Name(), Config: want, Files: changedFiles(m.Config, want), Package: m.Packaged != 0}
	step.NeedsConsent = m.Running && p.formed
	step.Urgent = action == Start && m.HasLog && p.View == nil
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
	for _, want := range nodes {
		if !p.Machines[want.Name()].Running && p.isMember(want.Name()) {
			p.install(Start, want)
		}
	}
}

// update restarts the nodes that need it, from the last in the list to the first, and the active one last.
// Then it starts the new ones.
func (p *planner) update(nodes []Config) {
	for _, active := range []bool{false, true} {
		for _, want := range slices.Backward(nodes) {
			if p.needsRestart(want) && active == (p.View != nil && p.View.Active == want.Name()) {
				p.install(Restart, want)
			}
		}
	}
	for _, want := range nodes {
		if !p.Machines[want.Name()].Running {
			p.install(Start, want)
		}
	}
}
