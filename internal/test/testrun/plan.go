package main

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"holdfast/internal/test/harness"
)

const (
	belief      = "holdfast/internal/test/belief"
	cluster     = "holdfast/internal/test/e2e/cluster"
	compat      = "holdfast/internal/test/e2e/compat"
	conformance = "holdfast/cmd/holdfast/internal/conformance"
	e2e         = "holdfast/internal/test/e2e"
	sim         = "holdfast/internal/test/sim"
	windows     = "holdfast/internal/test/e2e/windows"
)

const redisLocks = "internal/test/e2e/redislocks" // a module of its own

// core lists the packages whose tests need only CPU time, and no race detector: they start no
// goroutines, except for belief, which runs in virtual time.
var core = []string{"holdfast/wire", "holdfast/internal/locks", "holdfast/internal/replica", "holdfast/cmd/holdfast/internal/supervise", "holdfast/internal/test/archtest", sim, belief}

// clusterSample lists the tests of real clusters that make test runs.
var clusterSample = []string{
	"TestKillTheActive", "TestKillTheActiveWithAck", "TestRollingRestart", "TestPauseTheActive", "TestRetryFindsHoldAfterAFailover", "TestRestartOfEveryNodeWithJournals",
	"TestReleaseByTicketAfterFailover", // both modes
	"TestRaftLockFeatures", "TestRaftGracefulStopAndFailback", "TestRaftWithoutMajority", "TestRaftMembership",
}

// clientSuites lists the tests of e2e that run a client's own tests on each runtime. They mostly
// wait, and would keep the other tests of their package waiting too.
var clientSuites = []string{"TestPythonClient", "TestPythonFrameworks", "TestJavaScriptClient", "TestJavaScriptTools", "TestJavaClient", "TestJavaRelease"}

// fuzzed lists the fuzz targets for input from clients, peers and disks. The others only replay their corpus.
const fuzzed = "FuzzRequestDecode FuzzConnection FuzzRequest FuzzMessage FuzzMachine FuzzBatch FuzzRead FuzzTable FuzzRedisCommands FuzzRedisScript"

// plan returns the phases of the named suites.
func plan(suites []string) (phases []phase, err error) {
	if len(suites) == 0 {
		return nil, errors.New("usage: testrun [test] [rest]")
	}
	out, err := exec.Command("go", "list", "-e", "./...").Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages: %w", err)
	}
	ordinary := slices.DeleteFunc(strings.Fields(string(out)), func(pkg string) bool {
		return slices.Contains(core, pkg) || pkg == cluster || pkg == compat || pkg == windows
	})
	if i := slices.Index(ordinary, e2e); i > 0 { // it takes longest, and mostly waits, so it starts first
		ordinary = slices.Concat([]string{e2e}, ordinary[:i], ordinary[i+1:])
	}
	for _, name := range suites {
		switch name {
		case "test":
			phases = append(phases, testSuite(ordinary, runtime.GOOS)...)
		case "rest":
			if runtime.GOOS != "linux" {
				return nil, errors.New("make test-all needs Linux: run make test here")
			}
			phases = append(phases, restSuite(ordinary)...)
		default:
			return nil, fmt.Errorf("unknown suite %q: want test or rest", name)
		}
	}
	return phases, nil
}

// testSuite is make test. ordinary lists the packages that have no stage of their own.
func testSuite(ordinary []string, system string) []phase {
	clusters := stage{name: "cluster-sample", flags: "-parallel 4", packages: cluster, tests: clusterSample}
	if system != "linux" {
		clusters.leftOut = "needs Linux, as do the test files that are built only there"
	}
	return []phase{
		// Lanes that start together would each compile the same packages.
		{{{name: "build", shell: "go list -test -export ./... >/dev/null"}}},
		{
			{{name: "format", shell: "make -s format"}, {name: "vet", shell: "go vet ./..."}},
			{{name: "core", flags: "-short", packages: strings.Join(core, " ")}},
		},
		{{
			{name: "unit", flags: "-short -p 4 -parallel 4", packages: strings.Join(ordinary, " ")},
			clusters,
		}},
	}
}

// restSuite is what make test-all runs after make test.
func restSuite(ordinary []string) []phase {
	clients := stage{name: "clients", flags: "-parallel 2 -timeout 1h", packages: e2e, tests: clientSuites}
	// On a busy machine their nodes can stall for seconds, which loses locks that the demo expects to keep.
	demos := stage{name: "demos", module: "deploy/check", flags: "-parallel 2", packages: ".", tests: []string{"TestDemo", "TestDemoInRaftMode"}}
	return []phase{
		{{
			{name: "setup", shell: "tools/setup.sh"},
			{name: "models", packages: strings.Join(core, " ")},
			{name: "build-race", shell: "go list -race -test -export ./... >/dev/null"},
			{name: "tools", shell: "make -s tools"},
			{name: "build-wine", shell: "GOOS=windows GOARCH=amd64 CGO_ENABLED=0 go list -export ./cmd/server ./cmd/holdfast >/dev/null"},
			{name: "build-redis", shell: "go -C " + redisLocks + " list -test -export ./... >/dev/null"},
		}},
		{
			{
				{name: "race", flags: "-race -p 3 -parallel 4 -skip '" + clients.pattern() + "'", packages: strings.Join(ordinary, " ")},
				{name: "cluster", flags: "-race -parallel 4", packages: cluster},
				{name: "compat", flags: "-race -parallel 6", packages: compat},
				{name: "cancels", packages: cluster, tests: []string{"TestCancelsLeaveNothing"}, args: "-cancels 100000"},
				{name: "conformance", flags: "-tags faults -parallel 2", packages: conformance,
					tests: []string{"TestFaultyClients", "TestEveryRuleIsBrokenByAFault", "TestGoClient", "TestOtherLanguages"}},
				{name: "deploy", module: "deploy/check", flags: "-parallel 8 -skip '" + demos.pattern() + "'", packages: "./..."},
			},
			{ // These mostly wait. They must not compile much, which would disturb the timing of the first lane.
				clients,
				{name: "bench", module: "bench", packages: "./..."},
				{name: "redis-locks", module: redisLocks, packages: "./..."},
				{name: "run-macos", flags: "-tags maclogic -parallel 4", packages: "holdfast/cmd/holdfast"},
				{name: "wine", packages: windows},
			},
			{ // This lane and the next use the CPU time that the others leave.
				{name: "check", background: true, shell: "make -sk vet cross lint workflows tidy todo vulnerabilities"},
			},
			{
				{name: "codegen", background: true, module: "internal/web/codegen", flags: "-timeout 1h", packages: "./..."},
				{name: "simulations", background: true, flags: "-timeout 1h", packages: sim, tests: []string{"TestSimulation", "TestRaftSimulation"}, args: "-seeds 5000 -raft-seeds 1000"},
				{name: "belief-race", background: true, flags: "-race -timeout 1h", packages: belief, tests: []string{"TestBeliefs"}, args: "-histories 10"},
			},
		},
		{{ // stages that measure time, or rewrite files that others read
			{name: "timed", env: harness.AloneEnv + "=1", flags: "-p 1", timed: true},
			demos,
			{name: "fuzz", shell: "FUZZTIME=5 FUZZTARGETS='" + fuzzed + "' tools/fuzz.sh"},
			{name: "generated", shell: "make -s generated"},
		}},
	}
}
