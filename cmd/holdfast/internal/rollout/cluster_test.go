package rollout

import (
	"fmt"
	"slices"
	"strings"
)

func tokenLine(name string, digit int) string {
	return fmt.Sprintf(`{"name":%q,"scopes":["read"],"sha256":"%s"}`+"\n", name, strings.Repeat(fmt.Sprint(digit), 64))
}

func configOf(name, names string) Config {
	var peers []string
	for peer := range strings.FieldsSeq(names) {
		peers = append(peers, peer+"=https://"+peer+".example:7621")
	}
	c, err := NewConfig(map[string]string{
		EnvFile: "HOLDFAST_NODE=" + name + "\nHOLDFAST_PEERS=" + strings.Join(peers, ",") + "\nHOLDFAST_CLUSTER_MODE=raft\n" +
			"HOLDFAST_TOKENS_FILE=/etc/holdfast/tokens\nHOLDFAST_TLS_CERT=/etc/holdfast/node.crt\nHOLDFAST_TLS_CA=/etc/holdfast/ca.crt\n",
		TokensFile: tokenLine("admin", 1) + tokenLine("jobs", 2),
		SecretFile: "old\n",
	})
	if err != nil {
		panic(err)
	}
	return c
}

// cluster is a state that a test changes.
type cluster struct{ State }

// newCluster returns a healthy cluster that matches its folder. The first node is active.
func newCluster(names string) *cluster {
	c := &cluster{State{Folder: Folder{Revisions: []string{"2027-01-01T00:00:00Z A"}, Formed: true}, Machines: map[string]Machine{}, View: &View{}}}
	c.View.Version.InForce = 4
	for name := range strings.FieldsSeq(names) {
		c.Machines[name] = Machine{Config: configOf(name, names), Revision: c.Folder.Revisions[0], HasLog: true, Running: true, Enabled: true, Installed: 4}
		c.View.Nodes = append(c.View.Nodes, NodeView{Name: name, Role: "standby", Alive: true, Answers: true, Synced: true})
		c.View.Raft.Members = append(c.View.Raft.Members, Member{name, true, true})
	}
	c.View.Active = c.View.Nodes[0].Name
	c.list(names)
	return c
}

// list gives the folder these nodes. New ones have blank machines.
func (c *cluster) list(names string) {
	c.Folder.Nodes = nil
	for name := range strings.FieldsSeq(names) {
		c.Folder.Nodes = append(c.Folder.Nodes, configOf(name, names))
		if _, found := c.Machines[name]; !found {
			c.Machines[name] = blankMachine()
		}
	}
}

func blankMachine() Machine {
	config, _ := NewConfig(map[string]string{EnvFile: "# The package's file.\n"})
	return Machine{Config: config, Installed: 4}
}

func (c *cluster) folder(change func(Config) Config) {
	for i, node := range c.Folder.Nodes {
		c.Folder.Nodes[i] = change(node)
	}
}

func (c *cluster) set(setting, value string) {
	c.folder(func(node Config) Config { return node.With(setting, value) })
}

func (c *cluster) write(name, content string) {
	c.folder(func(node Config) Config { return node.withFile(name, content) })
}

func (c *cluster) revoke() { c.write(TokensFile, tokenLine("admin", 1)) }

// machine changes the named machines, or with "*" all.
func (c *cluster) machine(names string, change func(*Machine)) {
	for name, m := range c.Machines {
		if names == "*" || slices.Contains(strings.Fields(names), name) {
			change(&m)
			c.Machines[name] = m
		}
	}
}

func (c *cluster) view(names string, change func(*NodeView)) {
	for i, n := range c.View.Nodes {
		if slices.Contains(strings.Fields(names), n.Name) {
			change(&c.View.Nodes[i])
		}
	}
}

func (c *cluster) stop(names string) {
	c.machine(names, func(m *Machine) { m.Running = false })
	c.view(names, func(n *NodeView) { *n = NodeView{Name: n.Name} })
	for i, m := range c.View.Raft.Members {
		c.View.Raft.Members[i].Alive = m.Alive && c.View.node(m.Name).Alive
	}
}

func (c *cluster) wipe(names string) {
	c.stop(names)
	c.machine(names, func(m *Machine) { *m = blankMachine() })
}

func (c *cluster) cutOff(names string) {
	c.machine(names, func(m *Machine) { *m = Machine{Unreachable: "timed out"} })
}

func (c *cluster) kill(names string) {
	c.stop(names)
	c.cutOff(names)
}

func (c *cluster) dropMember(name string) {
	c.View.Raft.Members = slices.DeleteFunc(c.View.Raft.Members, func(m Member) bool { return m.Name == name })
}

func (c *cluster) givePackage(version int) { c.machine("*", func(m *Machine) { m.Packaged = version }) }

// install makes the named machines have the folder's files.
func (c *cluster) install(names string) {
	for _, node := range c.Folder.Nodes {
		if slices.Contains(strings.Fields(names), node.Name()) {
			c.machine(node.Name(), func(m *Machine) { m.Config = node })
		}
	}
}

func (c *cluster) usePriorityMode() {
	c.set("HOLDFAST_CLUSTER_MODE", "priority")
	c.View.Raft.Members = nil
	c.machine("*", func(m *Machine) {
		if m.HasLog {
			m.Config, m.HasLog, m.HasJournal = m.Config.With("HOLDFAST_CLUSTER_MODE", "priority"), false, true
		}
	})
}

func (c *cluster) forget() { c.Folder.Formed, c.Folder.Revisions, c.View = false, nil, nil }

// summary has one phrase for each step. "?" marks consent, ">" MustReachActive, "&" StartsTogether,
// "+" the package, "@" a held cluster version, and brackets a list that is not the folder's.
func (c *cluster) summary(plan Plan) string {
	var phrases []string
	for _, step := range plan.Steps {
		phrase := strings.Fields(string(step.Action))[0] + " " + step.Node
		if step.NeedsConsent {
			phrase += "?"
		}
		if step.MustReachActive {
			phrase += ">"
		}
		if step.StartsTogether {
			phrase += "&"
		}
		if step.Package {
			phrase += "+"
		}
		if hold := step.Config.Settings[holdSetting]; hold != "" {
			phrase += "@" + hold
		}
		if step.Action == Reload {
			phrase += fmt.Sprint(step.Files)
		} else if peers := step.Config.Peers; len(peers) > 0 && peers.String() != c.Folder.Peers().String() {
			var names string
			for _, p := range peers {
				names += p.Name
			}
			phrase += "[" + names + "]"
		}
		phrases = append(phrases, phrase)
	}
	if plan.Unreached != nil {
		phrases = append(phrases, "fail "+strings.Fields(plan.Unreached.Error())[0])
	}
	return strings.Join(phrases, ", ")
}
