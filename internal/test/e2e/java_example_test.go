package e2e

import (
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

var exampleShutdowns = flag.Int("shutdowns", 2, "how often TestJavaRelease shuts down an instance of the Spring Boot example")

const (
	reportPeriod = 3400 * time.Millisecond // the example keeps its lock for nine tenths of it
	reportLease  = time.Minute             // the example's lockAtMostFor
)

// The job runs once in each period on two instances, and goes on when one is killed.
func testExamplePeriod(t *testing.T, jar string) {
	server := harness.StartServer(t, harness.Holdfastd)
	instances := map[string]*harness.Process{}
	for _, name := range []string{"a", "b"} {
		cmd := exampleCommand(jar, name, fmt.Sprint("--report.period-ms=", reportPeriod.Milliseconds()))
		cmd.Env = []string{"HOLDFAST_ADDRS=" + server.NativeAddr}
		instances[name] = harness.Start(t, cmd)
		defer instances[name].Kill()
	}
	awaitStarted(t, instances)

	// An instance's first run prints late in its period, because it has to connect.
	warm := time.Now().Add(reportPeriod)
	awaitExample(t, "three runs", func() bool { return len(reportRuns(instances, warm)) >= 3 })
	awaitExample(t, "the unlock", func() bool { // an instance that dies during the job keeps the lock for a minute
		shown, _ := exec.Command(harness.Holdfast.Path(), "show", "report", "--http", server.HTTPAddr).Output()
		return strings.Contains(string(shown), "finished")
	})
	runs := reportRuns(instances, warm)
	instances[runs[len(runs)-1].instance].Kill()
	killed := time.Now()
	awaitExample(t, "two runs after the kill", func() bool { return len(reportRuns(instances, killed)) >= 2 })

	// Without the lock, two instances would run at most half a period apart.
	runs = reportRuns(instances, warm)
	for i := 1; i < len(runs); i++ {
		if gap := runs[i].at.Sub(runs[i-1].at); gap <= reportPeriod/2 {
			t.Errorf("the job ran on %s, and %v later on %s", runs[i-1].instance, gap, runs[i].instance)
		}
	}
}

// Of two instances, the one that runs the job is shut down and replaced, sometimes just after the Raft
// leader was killed. The job outlasts its period, so only the lock keeps the runs apart.
func testExampleShutdowns(t *testing.T, jar string) {
	cluster := harness.NewCluster(t, 3, "HOLDFAST_CLUSTER_MODE=raft")
	var addrs []string
	for _, node := range cluster.Nodes {
		node.Env = []string{"HOLDFAST_DATA_DIR=" + t.TempDir()}
		addrs = append(addrs, node.NativeAddr)
	}
	servers := cluster.Start(t)
	instances := map[string]*harness.Process{}
	addInstance := func() {
		name := strconv.Itoa(len(instances))
		instances[name] = harness.Start(t, exampleCommand(jar, name,
			"--holdfast.addresses="+strings.Join(addrs, ","), "--report.period-ms=100", "--report.work-ms=500"))
	}

	addInstance()
	for round := range *exampleShutdowns {
		addInstance()
		awaitStarted(t, instances)
		leader := awaitLeader(t, servers)
		runner := awaitNextRun(t, instances)
		if round%5 == 1 {
			servers[leader].Kill()
		}
		runner.Stop()
		awaitNextRun(t, instances)
		if !servers[leader].Running() {
			servers[leader] = cluster.StartNode(t, cluster.Nodes[leader])
		}
	}
	awaitNextRun(t, instances).Stop()
	runJavaTool(t, ".", harness.Holdfast.Path(), "--addr", strings.Join(addrs, ","), "acquire", "--lease=30s", "--wait", "5", "report")
	checkRunsAreApart(t, reportRuns(instances, time.Time{}))
}

func checkRunsAreApart(t *testing.T, runs []reportRun) {
	t.Helper()
	for i, run := range runs {
		if run.finished.IsZero() {
			t.Errorf("instance %s did not finish its run", run.instance)
		}
		if i > 0 && run.at.Before(runs[i-1].finished) {
			t.Errorf("instance %s began a run during that of instance %s", run.instance, runs[i-1].instance)
		}
	}
	t.Logf("%d runs", len(runs))
}

func exampleCommand(jar, instance string, args ...string) *exec.Cmd {
	cmd := exec.Command("java", slices.Concat(strings.Fields(harness.LightJVM), []string{"-Xmx128m", "-jar", jar, "--report.instance=" + instance}, args)...)
	cmd.Env = []string{}
	return cmd
}

func awaitStarted(t *testing.T, instances map[string]*harness.Process) {
	t.Helper()
	for name, p := range instances {
		awaitExample(t, "the start of instance "+name, func() bool { return strings.Contains(p.Log.Text(), "Started ReportApplication") })
	}
}

// awaitNextRun returns the instance that begins the next run. That must not need a lock to expire.
func awaitNextRun(t *testing.T, instances map[string]*harness.Process) *harness.Process {
	t.Helper()
	since := time.Now()
	awaitExample(t, "a run", func() bool { return len(reportRuns(instances, since)) > 0 })
	run := reportRuns(instances, since)[0]
	if gap := run.at.Sub(since); gap > reportLease/2 {
		t.Fatalf("a lock was left: the job did not run for %v", gap)
	}
	return instances[run.instance]
}

// awaitLeader returns the index of the active node.
func awaitLeader(t *testing.T, servers []*harness.Server) (leader int) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: harness.Timeout}
	harness.Poll(t, "a Raft leader", func() bool {
		leader = (leader + 1) % len(servers)
		response, err := client.Get("http://" + servers[leader].HTTPAddr + "/active")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	return leader
}

type reportRun struct {
	instance     string
	at, finished time.Time
}

var reportPattern = regexp.MustCompile(`report (ran|finished) on \S+ at (\d+)`)

// reportRuns returns the runs that the instances have begun since a time, oldest first.
func reportRuns(instances map[string]*harness.Process, since time.Time) (runs []reportRun) {
	for name, p := range instances {
		for _, match := range reportPattern.FindAllStringSubmatch(p.Log.Text(), -1) {
			millis, _ := strconv.ParseInt(match[2], 10, 64)
			if match[1] == "ran" {
				runs = append(runs, reportRun{instance: name, at: time.UnixMilli(millis)})
			} else {
				runs[len(runs)-1].finished = time.UnixMilli(millis)
			}
		}
	}
	slices.SortFunc(runs, func(a, b reportRun) int { return a.at.Compare(b.at) })
	return slices.DeleteFunc(runs, func(run reportRun) bool { return !run.at.After(since) })
}

// awaitExample is like harness.Poll, but allows for Spring's start on a busy machine.
func awaitExample(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
