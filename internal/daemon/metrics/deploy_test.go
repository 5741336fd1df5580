package metrics_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/daemon/metrics"
	"holdfast/internal/locks"
	"holdfast/internal/test/harness"
)

// deployDir holds the Prometheus and Grafana files, which these tests compare with the metrics that
// nodes export.

const deployDir = "../../../deploy/"

// labelValues maps the label names of one metric to the values that were seen.
type labelValues map[string][]string

var (
	seriesPattern    = regexp.MustCompile(`(?m)^([a-z_]+)(?:\{(.*)\})? `)
	selectorPattern  = regexp.MustCompile(`\b((?:holdfast|process|go)_[a-z_]+|up)\b(?:\{([^}]*)\})?`)
	matcherPattern   = regexp.MustCompile(`([a-z_]+)(=~|!~|!=|=)"([^"]*)"`)
	groupingPattern  = regexp.MustCompile(`\b(?:by|on|without|ignoring) \(([^)]*)\)`)
	alertRulePattern = regexp.MustCompile(`(?s)- alert: (\w+)\n +expr: (.*?)\n {8}(?:for|labels):`)
)

// liveMetrics scrapes two nodes after some traffic. It adds the "up" metric and the labels that
// Prometheus would add.
func liveMetrics(t *testing.T) map[string]labelValues {
	t.Helper()
	p := newNodePair(t)
	p.nodes[0].acquire("k")
	p.nodes[1].acquire("k")
	p.nodes[0].do(locks.Command{Op: locks.OpAcquire, Key: []byte("k"), Flags: locks.Try})
	p.run(time.Second)
	live := map[string]labelValues{"up": {"job": nil, "instance": nil}}
	for _, n := range p.nodes {
		rec := httptest.NewRecorder()
		metrics.Handler(n.Node, someCertificate, nil).ServeHTTP(rec, httptest.NewRequest("GET", "/metrics", nil))
		for _, series := range seriesPattern.FindAllStringSubmatch(rec.Body.String(), -1) {
			if live[series[1]] == nil {
				live[series[1]] = labelValues{"job": nil, "instance": nil}
			}
			for _, l := range matcherPattern.FindAllStringSubmatch(series[2], -1) {
				live[series[1]][l[1]] = append(live[series[1]][l[1]], l[3])
			}
		}
	}
	return live
}

// checkExpression fails the test for each metric, label or label value in expr that no node
// exports.
func checkExpression(t *testing.T, live map[string]labelValues, where, expr string) {
	t.Helper()
	var known []string
	for _, s := range selectorPattern.FindAllStringSubmatch(expr, -1) {
		has, ok := live[s[1]]
		if !ok {
			t.Errorf("%s: there is no metric %s", where, s[1])
			continue
		}
		for _, m := range matcherPattern.FindAllStringSubmatch(s[2], -1) {
			values, ok := has[m[1]]
			if !ok {
				t.Errorf("%s: %s has no label %s", where, s[1], m[1])
			} else if m[2] == "=" && values != nil && !slices.Contains(values, m[3]) {
				t.Errorf("%s: %s is never %s=%q, but %q", where, s[1], m[1], m[3], values)
			}
		}
		for name := range has {
			known = append(known, name)
		}
	}
	if known == nil {
		t.Errorf("%s: no metric in %s", where, expr)
	}
	for _, g := range groupingPattern.FindAllStringSubmatch(expr, -1) {
		for name := range strings.SplitSeq(g[1], ", ") {
			if !slices.Contains(known, name) {
				t.Errorf("%s: groups by %s, which none of its metrics has", where, name)
			}
		}
	}
}

// dashboardExpressions returns the PromQL expressions of the Grafana dashboard by panel title.
func dashboardExpressions(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(deployDir + "grafana/holdfast.json")
	if err != nil {
		t.Fatal(err)
	}
	var d struct {
		Annotations struct {
			List []struct{ Name, Expr string }
		}
		Panels []struct {
			Title   string
			Type    string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &d); err != nil {
		t.Fatal(err)
	}
	all := map[string][]string{}
	for _, a := range d.Annotations.List {
		all[a.Name] = append(all[a.Name], a.Expr)
	}
	for _, p := range d.Panels {
		if p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("panel %q asks for nothing", p.Title)
		}
		for _, target := range p.Targets {
			all[p.Title] = append(all[p.Title], target.Expr)
		}
	}
	return all
}

func TestDashboardNamesLiveMetrics(t *testing.T) {
	harness.NeedLinux(t, "/proc")
	live := liveMetrics(t)
	rules := []string{"groups:\n- name: dashboard\n  rules:"}
	fill := strings.NewReplacer("$__rate_interval", "1m", "$job", "holdfast", "$instance", ".*")
	for title, exprs := range dashboardExpressions(t) {
		for _, expr := range exprs {
			checkExpression(t, live, title, expr)
			rules = append(rules, fmt.Sprintf("  - record: a%d\n    expr: %q", len(rules), fill.Replace(expr)))
		}
	}
	if len(rules) < 30 {
		t.Errorf("only %d expressions were found", len(rules)-1)
	}
	path := filepath.Join(t.TempDir(), "dashboard.yml")
	if err := os.WriteFile(path, []byte(strings.Join(rules, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	runPromtool(t, "check", "rules", path)
}

// readAlertFiles returns the alerting rules and the page that explains them.
func readAlertFiles(t *testing.T) (rules, page []byte) {
	rules, err := os.ReadFile(deployDir + "prometheus/holdfast.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	page, err = os.ReadFile("../../../docs/running/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	return rules, page
}

// Every alert uses metrics that exist, and docs/running/monitoring.md says what to do about it.
func TestAlerts(t *testing.T) {
	live := liveMetrics(t)
	rules, page := readAlertFiles(t)
	var alerts, explained []string
	for _, rule := range alertRulePattern.FindAllStringSubmatch(string(rules), -1) {
		alerts = append(alerts, rule[1])
		checkExpression(t, live, rule[1], rule[2])
	}
	for _, m := range regexp.MustCompile(`(?m)^\| \**(Holdfast\w+)\** \| \S`).FindAllStringSubmatch(string(page), -1) {
		explained = append(explained, m[1])
	}
	if n := strings.Count(string(rules), "- alert:"); len(alerts) != n || !slices.Equal(alerts, explained) {
		t.Errorf("%d alerts: %v\nexplained: %v", n, alerts, explained)
	}
}

// The critical alerts, and no others, are bold in docs/running/monitoring.md.
func TestAlertSeveritiesAreDocumented(t *testing.T) {
	rules, page := readAlertFiles(t)
	for _, rule := range strings.Split(string(rules), "- alert: ")[1:] {
		name, _, _ := strings.Cut(rule, "\n")
		if strings.Contains(rule, "severity: critical") != strings.Contains(string(page), "| **"+name+"** |") {
			t.Errorf("%s has the wrong severity", name)
		}
	}
}

// The alerts fire for the sample series in holdfast.test.yml.
func TestAlertsAreRaised(t *testing.T) {
	runPromtool(t, "check", "config", deployDir+"prometheus/prometheus.yml")
	runPromtool(t, "test", "rules", deployDir+"prometheus/holdfast.test.yml")
}

// runPromtool runs promtool, which tools/setup.sh installs.
func runPromtool(t *testing.T, args ...string) {
	t.Helper()
	harness.Need(t, "promtool")
	if out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}
