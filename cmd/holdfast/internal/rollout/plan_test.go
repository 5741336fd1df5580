package rollout

import (
	"os"
	"strings"
	"testing"

	"holdfast/internal/daemon/certs/certstest"
)

const three, four, five = "a b c", "a b c d", "a b c d e"

func TestPlans(t *testing.T) {
	setting := func(c *cluster) { c.set("HOLDFAST_UI", "off") }
	for _, test := range []struct {
		name, nodes string
		change      func(*cluster)
		want        string
	}{
		{"nothing differs", three, func(*cluster) {}, ""},
		{"a new cluster", three, func(c *cluster) { c.wipe(three); c.forget(); c.givePackage(5) }, "start a+, start b+, start c+, wait a node"},
		{"a new cluster, interrupted", three, func(c *cluster) {
			c.wipe("b c")
			c.forget()
			c.machine("a", func(m *Machine) { m.HasLog, m.Revision = false, "" })
		}, "start b, start c, wait a node"},
		{"a new cluster with a mistake", three, func(c *cluster) {
			c.forget()
			c.machine("*", func(m *Machine) { m.HasLog, m.Revision = false, "" })
			c.list("c b a")
		}, "restart c, restart b, restart a, wait a node"},
		{"a new cluster with a machine missing", three, func(c *cluster) { c.wipe(three); c.forget(); c.cutOff("c") }, "fail c"},

		{"tokens", three, (*cluster).revoke, "reload a[tokens], reload b[tokens], reload c[tokens]"},
		{"a reload that has not happened", three, func(c *cluster) { c.machine("b", func(m *Machine) { m.NeedsReload = true }) }, "reload b[]"},
		{"all tokens come before other files", three, func(c *cluster) { c.revoke(); c.write(SecretFile, "old,new"); c.install("b") },
			"reload a[tokens], reload c[tokens], reload a[cluster-secret], reload c[cluster-secret]"},
		{"a check that has not happened", three, func(c *cluster) {
			setting(c)
			c.install("c")
			c.machine("b c", func(m *Machine) { m.Expected = "3333" })
		}, "check c, restart b?, restart a?"},
		{"a comment", three, func(c *cluster) {
			c.Folder.Nodes[1] = c.Folder.Nodes[1].withFile(EnvFile, "# Note\n"+c.Folder.Nodes[1].Files[EnvFile])
		}, "reload b[env]"},
		{"a step of a rotation", three, func(c *cluster) { c.write(SecretFile, "old,new") }, "reload a[cluster-secret], reload b[cluster-secret], reload c[cluster-secret]"},

		{"a setting", three, setting, "restart c?, restart b?, restart a?"},
		{"one port", three, func(c *cluster) { c.set(PeersSetting, strings.Replace(c.Folder.Peers().String(), "7621", "7631", 1)) }, "restart c?, restart b?, restart a?"},
		{"the active node is last", three, func(c *cluster) { setting(c); c.View.Active = "c" }, "restart b?, restart a?, restart c?"},
		{"tokens come before settings", three, func(c *cluster) { setting(c); c.revoke(); c.install("a b") }, "reload c[tokens], restart c?"},
		{"a restart that has not happened", three, func(c *cluster) { c.machine("b", func(m *Machine) { m.NeedsRestart = true }) }, "restart b?"},
		{"a restarted node must be in sync", five, func(c *cluster) {
			setting(c)
			c.install("c d e")
			c.view("c", func(n *NodeView) { n.Synced = false })
		}, "wait c, restart b?, restart a?"},
		{"and must respond", three, func(c *cluster) { c.view("c", func(n *NodeView) { n.Answers = false }) }, "wait c"},
		{"and must not be stopping", three, func(c *cluster) { c.view("c", func(n *NodeView) { n.Role = "stopping" }) }, "wait c"},
		{"nothing restarts without an active node", three, func(c *cluster) { setting(c); c.View = nil }, "wait a node, restart c?, restart b?, restart a?"},
		{"a node that is out of sync is first", three, func(c *cluster) {
			setting(c)
			c.view("b", func(n *NodeView) { n.Synced = false })
		}, "restart b?, wait b, restart c?, restart a?"},
		{"a node that is down is first", three, func(c *cluster) { setting(c); c.stop("b") }, "start b, wait b, restart c?, restart a?"},
		{"all are down", three, func(c *cluster) { c.stop(three); c.View = nil; c.list("b a c"); c.write(SecretFile, "new") }, "start b, start a, start c, wait a node"},
		{"damaged settings", three, func(c *cluster) {
			c.stop("b")
			c.machine("b", func(m *Machine) { m.Config = m.Config.withFile(EnvFile, "damaged") })
		}, "start b, wait b"},

		{"an upgrade", three, func(c *cluster) { c.givePackage(4) }, "restart c?+, restart b?+, restart a?+"},
		{"an upgrade holds the version", three, func(c *cluster) { c.givePackage(5) }, "restart c?+@4, restart b?+@4, restart a?+@4"},
		{"also of a stopped cluster", three, func(c *cluster) { c.givePackage(5); c.stop(three); c.View = nil }, "start a+@4, start b+@4, start c+@4, wait a node"},
		{"unless it is to rise", three, func(c *cluster) { c.givePackage(5); c.RaiseVersion = true }, "restart c?+, restart b?+, restart a?+"},
		{"the hold stays", three, heldAtFour, ""},
		{"also in a stopped cluster", three, func(c *cluster) { heldAtFour(c); c.stop(three); c.View = nil }, "start a@4, start b@4, start c@4, wait a node"},
		{"until the version is raised", three, func(c *cluster) { heldAtFour(c); c.RaiseVersion = true }, "restart c?, restart b?, restart a?"},
		{"or the package rolled back", three, func(c *cluster) { heldAtFour(c); c.givePackage(4) }, "restart c?+, restart b?+, restart a?+"},
		{"a new machine is held too", three, func(c *cluster) {
			heldAtFour(c)
			c.wipe("c")
			c.machine("c", func(m *Machine) { m.Packaged = 5 })
		}, "start c+@4"},

		{"an unreachable node", three, func(c *cluster) { c.cutOff("b"); c.revoke(); setting(c); c.write(SecretFile, "old,new") }, "reload a[tokens], reload c[tokens], fail b"},
		{"an unreachable node, and nothing differs", three, func(c *cluster) { c.cutOff("b") }, "fail b"},
		{"an unreachable node, and one that is down", three, func(c *cluster) { c.kill("b"); c.stop("c"); c.View = nil }, "start c, fail b"},
		{"the same in priority mode", three, func(c *cluster) { c.usePriorityMode(); c.kill("b"); c.stop("c"); c.revoke() }, "reload a[tokens], reload c[tokens], fail b"},
		{"an unreachable node, and a blank one", five, func(c *cluster) { c.kill("b"); c.wipe("c") }, "fail b"},

		{"a blank machine", three, func(c *cluster) { c.wipe("b"); setting(c) }, "start b, restart c?, restart a?"},
		{"it must vote before the next", five, func(c *cluster) {
			c.wipe("e")
			c.View.Raft.Members[3].Alive = false
			c.View.Raft.Members = append(c.View.Raft.Members, Member{Name: "d", Alive: true})
		}, "wait d, start e"},
		{"it waits for a majority", three, func(c *cluster) { c.wipe("b"); c.stop("c"); c.View = nil }, "start c, wait a node, start b"},

		{"new nodes", three, func(c *cluster) { c.list(five) }, "restart c?, restart b?, restart a?, start d, start e"},
		{"a removal", four, func(c *cluster) { c.list("a c d") }, "stop b?, remove b, restart d?, restart c?, restart a?"},
		{"a leaver gets the tokens", four, func(c *cluster) { c.list("a c d"); c.revoke(); c.cutOff("c") }, "reload a[tokens], reload d[tokens], reload b[tokens], fail c"},
		{"a dead node leaves first", five, func(c *cluster) { c.list("a c e"); c.kill("d") }, "remove d, stop b?, remove b, restart e?, restart c?, restart a?"},
		{"a stopped node is disabled", four, func(c *cluster) { c.list("a c d"); c.stop("b") }, "stop b, remove b, restart d?, restart c?, restart a?"},
		{"a running node that cannot be reached", four, func(c *cluster) { c.list("a c d"); c.cutOff("b") }, "wait b, remove b, restart d?, restart c?, restart a?"},
		{"a leaver's machine has another job", four, func(c *cluster) {
			c.list("a c d")
			c.stop("b")
			c.machine("b", func(m *Machine) { *m = foreign("b") })
		}, "remove b, restart d?, restart c?, restart a?"},
		{"a removal, interrupted", four, func(c *cluster) { c.list("a c d"); c.kill("b"); c.dropMember("b"); c.install("d") }, "restart c?, restart a?"},
		{"a member that no node lists", four, func(c *cluster) { c.list("a c d"); c.kill("b"); c.install("a c d") }, "remove b"},
		{"a repaired node lists the leaver", five, func(c *cluster) { c.list("a c d e"); c.stop("e") },
			"start e[abcde], wait e, stop b?, remove b, restart e?, restart d?, restart c?, restart a?"},
		{"a removal and a new node", four, func(c *cluster) { c.list("a c d e") }, "stop b?, remove b, restart d?, restart c?, restart a?, start e"},
		{"three voters must remain", three, func(c *cluster) { c.list("a c d") },
			"restart b?[abcd], restart c?[abcd], restart a?[abcd], start d[abcd], stop b?, remove b, restart d?, restart c?, restart a?"},
		{"the removal of the last node", four, func(c *cluster) { c.list(three) }, "stop d?, remove d, restart c?, restart b?, restart a?"},
		{"a removal in priority mode", four, func(c *cluster) { c.list(three); c.usePriorityMode() }, "stop d?, restart c?, restart b?, restart a?"},

		{"starts in priority mode", three, func(c *cluster) { c.usePriorityMode(); c.stop("b"); c.wipe("c") }, "start b>, wait b, start c>"},
		{"all are down in priority mode", three, func(c *cluster) { c.usePriorityMode(); c.stop(three); c.wipe("c"); c.View = nil }, "start a&, start b&, wait a node, start c>"},
		{"a split brain", three, func(c *cluster) { c.usePriorityMode(); setting(c); c.revoke(); c.stop("c"); c.Split = true }, "reload a[tokens], reload b[tokens], wait the nodes"},
		{"priority mode without a journal or a status", three, func(c *cluster) {
			c.usePriorityMode()
			c.forget()
			c.machine("*", func(m *Machine) { m.HasJournal, m.Revision = false, "" })
			setting(c)
		}, "wait a node, restart c?, restart b?, restart a?"},

		{"another copy, with the same files", three, otherCopy, ""},
		{"a take-over", three, func(c *cluster) { otherCopy(c); setting(c); c.TakeOver = true }, "restart c?, restart b?, restart a?"},
		{"a folder that has never been applied", three, func(c *cluster) {
			c.Folder.Revisions = nil
			c.machine("*", func(m *Machine) { m.Revision = "" })
			setting(c)
		}, "restart c?, restart b?, restart a?"},
		{"a wiped machine of another cluster", three, func(c *cluster) {
			c.stop("c")
			c.machine("c", func(m *Machine) { *m = foreign("x"); m.Running, m.HasLog = false, false })
		}, "start c"},
		{"a node that has missed a rotation", three, func(c *cluster) {
			c.write(SecretFile, "new")
			c.install("a b")
			c.view("c", func(n *NodeView) { n.Synced = false })
		}, "reload c[cluster-secret], wait c"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(test.nodes)
			test.change(c)
			plan, err := NewPlan(c.State)
			if got := c.summary(plan); err != nil || got != test.want {
				t.Errorf("got  %s (%v)\nwant %s", got, err, test.want)
			}
		})
	}
}

func heldAtFour(c *cluster) {
	c.machine("*", func(m *Machine) { m.Installed, m.Config = 5, m.Config.With(holdSetting, "4") })
}

func otherCopy(c *cluster) {
	c.machine("b", func(m *Machine) { m.Revision = "2027-02-03T00:00:00Z B" })
}

func foreign(name string) Machine {
	return Machine{Config: configOf(name, "a b c x").withFile(SecretFile, "other"), Revision: "X", HasLog: true, Running: true, Enabled: true, Installed: 4}
}

func TestRefusals(t *testing.T) {
	onB := func(change func(*Machine)) func(*cluster) {
		return func(c *cluster) { c.stop("b"); c.machine("b", change) }
	}
	for _, test := range []struct {
		nodes  string
		change func(*cluster)
		want   string
	}{
		{three, onB(func(m *Machine) { m.Installed = 0 }), "b: holdfastd is not installed"},
		{three, func(c *cluster) { c.givePackage(3) }, "supports cluster version 3, but the cluster has risen to 4"},
		{three, onB(func(m *Machine) { *m = blankMachine(); m.HasJournal = true }), "b: the machine runs a single node"},
		{three, onB(func(m *Machine) { *m = blankMachine(); m.Running = true }), "b: the machine runs a single node"},
		{three, onB(func(m *Machine) { *m = foreign("b") }), "b: the machine belongs to another cluster"},
		{three, onB(func(m *Machine) { *m = foreign("b"); m.Running = false }), "b: the machine belongs to another cluster"},
		{three, onB(func(m *Machine) { m.Config = configOf("c", three) }), "b: the machine is the node c"},
		{three, func(c *cluster) { c.machine("b", func(m *Machine) { *m = blankMachine() }) }, "a node of that name is running elsewhere"},
		{four, func(c *cluster) { c.stop("d"); c.dropMember("d") }, "d: the machine has the data of a node that was removed"},

		{three, func(c *cluster) { c.set("HOLDFAST_CLUSTER_MODE", "priority") }, "from raft mode to priority mode cannot roll"},
		{three, func(c *cluster) { c.set("HOLDFAST_DATA_DIR", "/data") }, "its locks are in /var/lib/holdfast, not in /data"},
		{three, func(c *cluster) { c.list("b a c") }, "must keep its order"},
		{three, func(c *cluster) { c.list("b a c"); c.View = nil }, "must keep its order"},
		{three, func(c *cluster) { c.list("a d b c") }, "with new nodes at its end"},
		{four, func(c *cluster) { c.list("a c d"); c.usePriorityMode() }, "can change only at its end"},
		{three, func(c *cluster) { c.set(PeersSetting, strings.ReplaceAll(c.Folder.Peers().String(), "https", "http")) }, "TLS is turned on or off"},
		{three, func(c *cluster) { c.write(SecretFile, "new,old") }, "the cluster secret changes in one step"},
		{three, func(c *cluster) { c.write(SecretFile, "new,old"); c.install(three); c.write(SecretFile, "old") }, "the cluster secret changes in one step"},

		{three, func(c *cluster) { c.wipe("b c"); c.View = nil }, "the machines of b, c have lost their locks"},
		{three, func(c *cluster) { c.wipe("b c"); c.forget() }, "the machines of b, c have lost their locks"},
		{four, func(c *cluster) { c.wipe("a b"); c.View = nil }, "cluster.md#recover"},
		{three, func(c *cluster) { c.wipe(three); c.View = nil }, "cluster.md#recover"},
		{three, func(c *cluster) { c.usePriorityMode(); c.wipe(three); c.View = nil }, "have lost their locks"},

		{three, func(c *cluster) { c.list("a c d"); c.kill("b") }, "--add b=HOST, and order HOLDFAST_PEERS as a, b, c"},

		{three, func(c *cluster) {
			otherCopy(c)
			c.machine("*", func(m *Machine) { m.Config = m.Config.withFile(TokensFile, tokenLine("admin", 3)+tokenLine("ci", 4)) })
		}, "applied at 2027-02-03T00:00:00Z. This one would:\n  reload a: tokens (change admin, revoke ci, add jobs)"},
		{three, func(c *cluster) { otherCopy(c); c.list("a d b c") }, "this folder is behind the nodes"},
		{three, func(c *cluster) { otherCopy(c); c.list("a d b c"); c.TakeOver = true }, "which is a, b, c"},
		{three, func(c *cluster) { c.set(PeersSetting, strings.Replace(c.Folder.Peers().String(), "7621", "7631", 2)) }, "the ports of several nodes"},
		{three, onB(func(m *Machine) { *m = blankMachine(); m.HasLog = true }), "b: the machine has locks, but no cluster secret"},
		{three, func(c *cluster) { otherCopy(c); c.cutOff("a"); c.revoke() }, "--take-over"},
	} {
		c := newCluster(test.nodes)
		test.change(c)
		if plan, err := NewPlan(c.State); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %s (%v), want the error %q", c.summary(plan), err, test.want)
		}
	}
}

func TestCAChangesInSteps(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	type files struct{ ca, cert string }
	issue := func(name string) files {
		ca := certstest.New(t, name)
		return files{read(ca.File), read(ca.Issue(t, certstest.Valid, "a.example").Cert)}
	}
	old, next := issue("old"), issue("next")
	both := old.ca + next.ca
	for i, test := range []struct {
		from, to files
		rolls    bool
	}{
		{old, files{both, old.cert}, true},
		{files{both, old.cert}, files{both, next.cert}, true},
		{files{both, next.cert}, next, true},
		{old, next, false},
		{old, files{next.ca, old.cert}, false},
	} {
		c := newCluster(three)
		c.write("ca.crt", test.from.ca)
		c.write("node.crt", test.from.cert)
		c.install(three)
		c.write("ca.crt", test.to.ca)
		c.write("node.crt", test.to.cert)
		if _, err := NewPlan(c.State); (err == nil) != test.rolls {
			t.Errorf("change %d: %v", i, err)
		}
	}
}

func TestStepsShowValuesButNoSecret(t *testing.T) {
	for line, want := range map[string]string{
		"HOLDFAST_MAX_KEYS=9":                    "(unset) -> 9",
		"HOLDFAST_MAX_WAITERS_PER_KEY=9":         "(unset) -> 9",
		"HOLDFAST_TLS_CA=/other":                 "/etc/holdfast/ca.crt -> /other",
		"HOLDFAST_TLS_CA=":                       "/etc/holdfast/ca.crt -> (unset)",
		"HOLDFAST_AUTH_TOKEN=hunter2":            "(unset) -> (hidden)",
		"HOLDFAST_AUTH_TOKEN_FILE=hunter2":       "(unset) -> (hidden)",
		"HOLDFAST_CLUSTER_SECRT=hunter2":         "(unset) -> (hidden)",
		"HOLDFAST_TLS_KEY=hunter2":               "(unset) -> (hidden)",
		"HOLDFAST_ADVERTISE_HTTP=me:hunter2@lb":  "(unset) -> (hidden)",
		"HOLDFAST_TLS_CA='-----BEGIN X hunter2'": "/etc/holdfast/ca.crt -> (hidden)",
		"OTHER=hunter2":                          "(unset) -> (hidden)",
	} {
		c := newCluster(three)
		setting, value, _ := strings.Cut(line, "=")
		c.set(setting, value)
		c.write(SecretFile, "old,hunter2")
		plan, err := NewPlan(c.State)
		if text := List(plan.Steps); err != nil || strings.Contains(text, "hunter2") || !strings.Contains(text, "restart a: env ("+setting+": "+want+")\n") {
			t.Errorf("%s: %v\n%s", line, err, text)
		}
	}
}

func TestPeersAsPeopleWriteThem(t *testing.T) {
	c, err := NewConfig(map[string]string{EnvFile: "HOLDFAST_TLS_CERT=x\nHOLDFAST_PEERS=\"a = a.example,\n b=https://[fd00::2]/ c=https://10.0.0.3:8000\""})
	if want := "a=https://a.example:7621,b=https://[fd00::2]:7621,c=https://10.0.0.3:8000"; err != nil || c.Peers.String() != want || c.Peers[1].Host != "fd00::2" {
		t.Errorf("%v, %v", c.Peers, err)
	}
}
