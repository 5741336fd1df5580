package applycmd

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/clusterdir"
)

// change gives every node of the folder the lines after the settings that the node has.
func (l *lab) change(lines string) {
	for name, n := range l.nodes {
		l.write(name+"/env", n.files["env"]+strings.ReplaceAll(lines, "SELF", name)+"\n")
	}
}

// revokeToken gives the nodes a tokens file and a certificate, and the folder another tokens file.
func (l *lab) revokeToken(folderCertificate string) {
	l.write("tokens", "")
	for name, n := range l.nodes {
		n.files["env"] += "HOLDFAST_TOKENS_FILE=/etc/holdfast/tokens\nHOLDFAST_TLS_CERT=/etc/holdfast/node.crt\n"
		n.files["tokens"], n.files["node.crt"] = "revoked", "good"
		l.write(name+"/node.crt", folderCertificate)
	}
	l.change("")
}

var restartOfAll = strings.Join([]string{claims, restartOf("c"), restartOf("b"), restartOf("a")}, ", ")

const reloadOfAll = claims + ", install_files a, reload a, install_files b, reload b, install_files c, reload c"

func TestClientsMustStillConnect(t *testing.T) {
	type network = func(place string, ping *cli.PingResult)
	open := func(string, *cli.PingResult) {}
	blocked := func(when func(place string, ping *cli.PingResult) bool) network {
		return func(place string, ping *cli.PingResult) {
			if when(place, ping) {
				ping.Error = "timed out"
			}
		}
	}
	firewall := blocked(func(place string, ping *cli.PingResult) bool { return place != ping.Node })
	jumpHost := blocked(func(place string, _ *cli.PingResult) bool { return place == "" })
	balancer := func(_ string, ping *cli.PingResult) {
		if strings.Contains(ping.Addr, "lb") {
			*ping = cli.PingResult{Node: "a"}
		}
	}
	forwarding := func(_ string, ping *cli.PingResult) {
		if strings.HasPrefix(ping.Addr, "http") {
			ping.Node = "a"
		}
	}
	for name, test := range map[string]struct {
		setting string
		network network
		want    string // if it has ERROR, c is restored
	}{
		"loopback":                      {"HOLDFAST_NATIVE_ADDR=7620", open, "ERROR restart c: clients cannot connect to c:\n  c:7620: refused"},
		"loopback behind a jump host":   {"HOLDFAST_NATIVE_ADDR=7620", jumpHost, "ERROR restart c"},
		"loopback behind a firewall":    {"HOLDFAST_NATIVE_ADDR=7620", firewall, "ERROR restart c: clients cannot connect to c:\n  c:7620: timed out; on the node, c:7620: the node listens only on loopback"},
		"a firewall":                    {"HOLDFAST_UI=off", firewall, "c: warning: only the node itself can connect"},
		"a jump host":                   {"HOLDFAST_UI=off", jumpHost, "restart a"},
		"a wrong advertised address":    {"HOLDFAST_ADVERTISE_NATIVE=typo", open, "ERROR restart c: clients cannot connect to c:\n  typo:7620: refused"},
		"a wrong advertised URL":        {"HOLDFAST_ADVERTISE_HTTP=typo", open, "ERROR restart c: clients cannot connect to c:\n  http://typo:7621: refused"},
		"one node's address for all":    {"HOLDFAST_ADVERTISE_NATIVE=a", open, "ERROR restart c: clients cannot connect to c:\n  a:7620: it is an address of a"},
		"the same with forwarding":      {"HOLDFAST_HTTP_STANDBY=forward\nHOLDFAST_ADVERTISE_HTTP=a", open, "ERROR restart c"},
		"another node responds":         {"HOLDFAST_ADVERTISE_NATIVE=lb-SELF", balancer, "ERROR restart c: clients cannot connect to c:\n  lb-c:7620: the node a responds there"},
		"a load balancer":               {"HOLDFAST_ADVERTISE_NATIVE=lb", balancer, "restart a"},
		"a standby that forwards":       {"HOLDFAST_HTTP_STANDBY=forward", forwarding, "restart a"},
		"one of several URLs is enough": {"HOLDFAST_ADVERTISE_HTTP=elsewhere,SELF", open, "restart a"},
		"a port that a firewall blocks": {"HOLDFAST_NATIVE_ADDR=:8620", blocked(func(place string, ping *cli.PingResult) bool {
			return strings.HasSuffix(ping.Addr, "8620") && place != ping.Node
		}), "ERROR restart c"},
		"an address for other clients": {"HOLDFAST_ADVERTISE_NATIVE=SELF:8620", blocked(func(place string, ping *cli.PingResult) bool {
			return strings.HasSuffix(ping.Addr, "8620") && place == ""
		}), "restart a"},
		"what has never worked": {"HOLDFAST_UI=off", blocked(func(string, *cli.PingResult) bool { return true }), "c: warning: clients cannot connect"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				l.network = test.network
				l.change(test.setting)
				output, log := l.apply()
				wantLog := restartOfAll
				if strings.Contains(test.want, "ERROR") {
					wantLog = claims + ", " + restartOf("c") + ", restore c"
				}
				expect(t, output, log, test.want, wantLog)
				if strings.Contains(output, "warning") != strings.Contains(test.want, "warning") {
					t.Error(output)
				}
			})
		})
	}
}

// A firewall that drops the operator's packets makes one probe outlast the retry period.
func TestSlowProbeIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		var failoverEnd time.Time
		l.fault = func(entry string) bool {
			if entry == "restart a" {
				failoverEnd = time.Now().Add(time.Second)
			}
			return true
		}
		l.network = func(place string, ping *cli.PingResult) {
			if place == "" {
				time.Sleep(2 * retryPeriod)
				ping.Error = "timed out"
			} else if time.Now().Before(failoverEnd) {
				ping.Error = "no active node"
			}
		}
		output, log := l.apply()
		expect(t, output, log, "restart a", restartOfAll)
	})
}

func TestRevocationIsNotRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.revokeToken("bad")
		l.nodes["a"].files["node.crt"] = "bad" // an interrupted run has installed it
		l.nodes["a"].expected = strings.Repeat(string(fromOperator), 4)
		output, log := l.apply()
		expect(t, output, log, "ERROR reload a: clients cannot connect", strings.Replace(reloadOfAll, "reload a", "reload a, restore a", 1))
		if tokens := l.nodes["a"].files["tokens"]; tokens != "" {
			t.Errorf("a has %q", tokens)
		}
	})
}

func TestInterruptedCheckIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.change("HOLDFAST_NATIVE_ADDR=7620")
		l.fault = func(entry string) bool {
			if entry == "restart c" {
				l.nodes["c"].lost = errSuperseded
			}
			return true
		}
		l.apply()
		l.nodes["c"].lost = nil
		output, log := l.apply()
		expect(t, output, log, "ERROR check c: clients cannot connect", claims+", restore c")
	})
}

func TestStartedNodeMustPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.change("HOLDFAST_NATIVE_ADDR=7620")
		l.nodes["b"].stopped = true
		for range 2 {
			output, log := l.apply()
			expect(t, output, log, "ERROR start b: clients cannot connect", claims+", install_files b, restart b, stop b")
		}
	})
}

func TestRevocationOutlastsABadCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.revokeToken("bad")
		output, log := l.apply()
		expect(t, output, log, "ERROR reload a: clients cannot connect", reloadOfAll+", install_files a, reload a, restore a")
		for name, n := range l.nodes {
			if n.files["tokens"] != "" || n.files["node.crt"] != "good" {
				t.Errorf("%s has %q", name, n.files)
			}
		}
	})
}

func TestValidationComesFirst(t *testing.T) {
	l := newLab(t)
	l.revokeToken("good")
	l.warning = "holdfastd: warning: a short grace\n"
	l.change("HOLDFAST_UI=off")
	l.write("a/env", l.nodes["a"].files["env"]+"HOLDFAST_TYPO=hunter2\n")
	for _, wantLog := range []string{"", reloadOfAll} {
		output, log := l.apply(func(r *run) { r.dryRun = wantLog == "" })
		expect(t, output, log, "ERROR restart a: unknown setting", wantLog)
		if strings.Count(output, "holdfast: b: warning: a short grace\n") != 1 || strings.Contains(output, "hunter2") {
			t.Error(output)
		}
	}
}

func TestValidationHasTheFilesOfEarlierSteps(t *testing.T) {
	l := newLab(t)
	l.write("c/new", "info")
	l.write("c/env", l.nodes["c"].files["env"]+"HOLDFAST_LOG_LEVEL_FILE=/etc/holdfast/new\n")
	output, log := l.apply(func(r *run) { r.dryRun = true })
	expect(t, output, log, "  reload c: new\n  restart c: env", "")
}

func TestAppliedRemovalCannotBeUndone(t *testing.T) {
	l := newLab(t)
	l.write(clusterdir.OrderFile, "a b c d")
	for _, succeeds := range []bool{false, true} {
		l.fault = func(entry string) bool { return succeeds || entry != "restart b" }
		l.apply()
		if _, err := os.Stat(l.dir + "/" + clusterdir.RemovedDir); os.IsNotExist(err) != succeeds {
			t.Errorf("success: %t, but %v", succeeds, err)
		}
	}
}
