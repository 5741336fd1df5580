package membership

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// verdicts are the results that one condition has for a node. The probes are those of the active
// node, or of a standby if standby is set.
type verdicts struct {
	standby bool
	cause   func(c *Cluster, n *Node)

	livez, active, readyz bool
	canStop               bool   // the third node can stop
	status                string // "healthy", "warning" or "problem"
	alert                 string // empty if there is none
}

const yes, no = true, false

var expectedVerdicts = map[*Condition]verdicts{
	Unreachable: {true, func(_ *Cluster, n *Node) { n.Alive = false }, no, no, no, no, "problem", "HoldfastPeerDown"},
	Refused:     {true, func(_ *Cluster, n *Node) { n.Refused = true }, yes, no, yes, no, "problem", "HoldfastPeerDown"},
	Silent:      {true, func(_ *Cluster, n *Node) { n.Silent = true }, yes, no, yes, no, "healthy", "HoldfastNodeDown"},
	Stopping:    {false, func(_ *Cluster, n *Node) { n.Stopping = true }, yes, yes, no, no, "healthy", ""},
	NoQuorum: {false, func(c *Cluster, _ *Node) { c.Members[1].Alive, c.Members[2].Alive = false, false },
		yes, no, no, no, "problem", "HoldfastRaftNoQuorum"},
	Ineligible:    {true, func(_ *Cluster, n *Node) { n.Trouble = "it is refused" }, yes, no, no, no, "problem", "HoldfastNodeNotReady"},
	Frozen:        {false, func(_ *Cluster, n *Node) { n.WaitingFor = "a switchover" }, yes, no, no, no, "problem", "HoldfastNodeNotReady"},
	BesideRefused: {false, func(_ *Cluster, n *Node) { n.Trouble = "others may serve" }, yes, yes, yes, yes, "problem", "HoldfastPeerDown"},
	InMinority: {false, func(c *Cluster, n *Node) { n.Trouble, c.RefusedUnlisted = "others may serve", 3 },
		yes, yes, no, yes, "problem", "HoldfastNodeNotReady"},
	JournalFailing: {true, func(_ *Cluster, n *Node) { n.JournalFailing = true }, yes, no, yes, no, "problem", "HoldfastJournalFailing"},
	SlowDisk:       {false, func(_ *Cluster, n *Node) { n.SlowDisk = true }, yes, yes, yes, no, "problem", "HoldfastRaftSlowDisk"},
	SlowJournal:    {false, func(_ *Cluster, n *Node) { n.SlowDisk = true }, yes, yes, yes, yes, "problem", "HoldfastJournalSlowDisk"},
	NotVoter:       {true, func(c *Cluster, _ *Node) { c.Members[1].Voter = false }, yes, no, yes, no, "problem", "HoldfastNodeNotReady"},
	OutOfSync:      {true, func(_ *Cluster, n *Node) { n.InSync = false }, yes, no, no, no, "problem", "HoldfastNodeNotReady"},
	CutOff:         {true, func(_ *Cluster, n *Node) { n.CutOff = []string{"n0"} }, yes, no, yes, no, "problem", "HoldfastPeerDown"},
	RetiredSecret:  {true, func(_ *Cluster, n *Node) { n.SecretRetiredOn = []string{"n0"} }, yes, no, yes, yes, "problem", ""},
	AuthDiffers:    {false, func(_ *Cluster, n *Node) { n.AuthDiffersFrom = []string{"n1"} }, yes, yes, yes, yes, "warning", "HoldfastAuthDiffers"},
	Full:           {false, func(_ *Cluster, n *Node) { n.KeyLimit = "HOLDFAST_MAX_KEYS" }, yes, yes, yes, yes, "problem", ""},
	DiskLimit:      {false, func(_ *Cluster, n *Node) { n.FullDisk = "n1" }, yes, yes, yes, yes, "problem", ""},
	FullDisk:       {true, func(_ *Cluster, n *Node) { n.FullDisk = n.Name }, yes, no, yes, yes, "problem", ""},
	WrongAddress:   {true, func(_ *Cluster, n *Node) { n.WrongAddresses = []string{"n0"} }, yes, no, yes, yes, "problem", ""},
	ReloadFailed:   {false, func(_ *Cluster, n *Node) { n.ReloadFailed = true }, yes, yes, yes, yes, "problem", "HoldfastReloadFailed"},
	RestartNeeded:  {false, func(_ *Cluster, n *Node) { n.RestartNeeded = true }, yes, yes, yes, yes, "problem", "HoldfastRestartNeeded"},
	// Only the CLI can see these two.
	HTTPPortClosed:   {true, func(_ *Cluster, n *Node) { n.HTTPPortError = "refused" }, yes, no, yes, yes, "warning", ""},
	NativePortClosed: {true, func(_ *Cluster, n *Node) { n.NativePortError = "refused" }, yes, no, yes, yes, "warning", ""},
	BadCertificate:   {false, func(_ *Cluster, n *Node) { n.CertificateWarning = "expired" }, yes, yes, yes, yes, "warning", "HoldfastCertificateWarning"},
}

func readFile(t *testing.T, name string) string {
	text, err := os.ReadFile("../../../" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func statusOf(c *Cluster) string {
	switch {
	case c.Health().State != "":
		return "problem"
	case len(c.Warnings()) > 0:
		return "warning"
	}
	return "healthy"
}

func TestEveryConditionHasItsVerdicts(t *testing.T) {
	rules := readFile(t, "deploy/prometheus/holdfast.rules.yml")
	if len(expectedVerdicts) != len(Conditions) {
		t.Errorf("%d conditions, and verdicts for %d", len(Conditions), len(expectedVerdicts))
	}
	for _, condition := range Conditions {
		want, listed := expectedVerdicts[condition]
		if !listed {
			t.Errorf("%s has no verdicts", condition.Name)
			continue
		}
		if want.alert != "" && !strings.Contains(rules, "alert: "+want.alert+"\n") {
			t.Errorf("%s: there is no alert %s", condition.Name, want.alert)
		}
		if condition.Advice == "" {
			t.Errorf("%s has no advice", condition.Name)
		}
		for _, raft := range []bool{true, false} {
			otherMode := map[bool][]*Condition{true: {SlowJournal}, false: {NoQuorum, NotVoter, SlowDisk}}[raft]
			if !slices.Contains(otherMode, condition) {
				checkVerdicts(t, condition, want, raft)
			}
		}
	}
}

func checkVerdicts(t *testing.T, condition *Condition, want verdicts, raft bool) {
	c := healthyCluster(raft, 3)
	c.Observer, c.ReportedActive = "n0", "n0"
	n, other := &c.Nodes[0], &c.Nodes[1]
	if want.standby {
		n, other = other, n
	}
	if len(c.findings(*n)) > 0 || statusOf(c) != "healthy" {
		t.Fatalf("a healthy node has %v", c.findings(*n))
	}
	want.cause(c, n)
	if !c.Has(n.Name, condition) {
		t.Errorf("%s does not hold, raft %v", condition.Name, raft)
	}
	got := []any{c.Passes(n.Name, Live), c.Passes(n.Name, Serving), c.Passes(n.Name, Ready), statusOf(c)}
	if want := []any{want.livez, want.active, want.readyz, want.status}; !slices.Equal(got, want) {
		t.Errorf("%s, raft %v: /livez, /active, /readyz and status are %v, want %v", condition.Name, raft, got, want)
	}
	if !raft { // one node is enough, so make it depend on this one
		other.Silent = true
	}
	if _, err := c.CheckStop("n2"); (err == nil) != want.canStop {
		t.Errorf("%s, raft %v: can-stop gives %v, want %v", condition.Name, raft, err, want.canStop)
	}
}

func TestOnlyANodeThatWouldStartAgainCanStop(t *testing.T) {
	c := healthyCluster(true, 3)
	c.Nodes[1].RestartNeeded = true
	c.Nodes[2].ReloadFailed = true
	if _, err := c.CheckStop("n1"); err != nil {
		t.Errorf("the restart that repairs the node is refused: %v", err)
	}
	if _, err := c.CheckStop("n2"); err == nil || !strings.Contains(err.Error(), "if that file has moved") {
		t.Errorf("after a failed reload: %v", err)
	}
}

func TestReadyBesideARefusedNode(t *testing.T) {
	for _, tt := range []struct {
		size, inSync, unlisted int
		ready                  bool
	}{
		{3, 2, 0, true}, {3, 1, 0, false}, {2, 1, 0, false}, {4, 2, 0, false}, {5, 3, 0, true},
		{2, 2, 1, true}, {3, 2, 1, true}, {1, 1, 1, false},
	} {
		for _, raft := range []bool{true, false} {
			c := healthyCluster(raft, tt.size)
			c.RefusedUnlisted = tt.unlisted
			for i := tt.inSync; i < tt.size; i++ {
				c.Nodes[i].InSync = false
			}
			if !c.Passes("n0", Ready) {
				t.Errorf("%+v, raft %v: not ready although no node is refused", tt, raft)
			}
			if raft && tt.inSync < tt.size {
				c.Nodes[tt.size-1].Refused = true
			} else {
				c.Nodes[0].Trouble = "others may serve"
			}
			if c.Passes("n0", Ready) != tt.ready {
				t.Errorf("%+v, raft %v: wrong result", tt, raft)
			}
		}
	}
}

func TestADifferenceIsReportedOnce(t *testing.T) {
	c := healthyCluster(false, 3)
	c.Nodes[0].AuthDiffersFrom = []string{"n2"}
	c.Nodes[1].AuthDiffersFrom = []string{"n2"}
	c.Nodes[2].AuthDiffersFrom = []string{"n0", "n1"}
	if got := c.Warnings(); len(got) != 1 || !strings.HasPrefix(got[0].String(), "n2: its auth tokens or access settings differ from those of n0 and n1;") {
		t.Errorf("got %v", got)
	}
}
