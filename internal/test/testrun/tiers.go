package main

import (
	"slices"

	"holdfast/internal/test/harness"
)

// The gate and the full tier run after make test. Both begin with the phases that need only CPU time,
// so that no build or linter runs beside a test on the real clock.

// These tests of e2e and docs have stages of their own.
var (
	typeChecks   = []string{"TestPythonTypes", "TestJavaScriptTypes", "TestGoSamplesCompile", "TestReadmeNamesExistingChecks"}
	scriptSuites = []string{"TestPythonClient", "TestPythonFrameworks", "TestPythonFrameworkSamples", "TestPythonServers", "TestJavaScriptClient", "TestJavaScriptTools"}
	javaBuilds   = []string{"TestJavaBuilds"}
	javaSuites   = []string{"TestJavaClient"}
	javaReleases = []string{"TestJavaRelease"}
	ownStage     = slices.Concat(typeChecks, scriptSuites, javaBuilds, javaSuites, javaReleases)
)

// compatBuilds lists the tests of compat that build the previous release and compare APIs.
var compatBuilds = []string{"TestJavaProgramsCompile", "TestGoAPI", "TestJavaAPI", "TestTypeScriptAPI", "TestOpenAPISchemas"}

// The stages that both tiers have.
var (
	setup       = stage{name: "setup", shell: "tools/setup.sh"}
	types       = stage{name: "types", packages: e2e + " " + docs, tests: typeChecks}
	generated   = stage{name: "generated", shell: "make -s generated"} // it rewrites files that others read
	buildJava   = stage{name: "build-java", packages: e2e, tests: javaBuilds}
	buildCompat = stage{name: "build-compat", packages: compat, tests: compatBuilds}
	scripts     = stage{name: "clients", flags: "-parallel 3 -timeout 1h", packages: e2e, tests: scriptSuites}
	java        = stage{name: "java", flags: "-timeout 1h", packages: e2e, tests: javaSuites}
	drivers     = stage{name: "conformance", flags: "-tags faults -parallel 2", packages: conformance,
		tests: []string{"TestEveryRuleIsBrokenByAFault", "TestGoClient", "TestOtherLanguages"}}
)

// The gate uses the race detector for every ordinary package but these.
var (
	// Their time goes into other processes, such as servers, a browser and promtool, which the detector does not see.
	programs = []string{cli, e2e, docs, e2e + "/access", "holdfast/internal/web/ui", "holdfast/examples", "holdfast/internal/daemon/metrics"}
	// They start no goroutines.
	sequential = inModule("client/internal/hold", "cmd/holdfast/internal/discover", "cmd/holdfast/internal/display", "cmd/holdfast/internal/rollout",
		"cmd/holdfast/internal/setupcmd", "internal/base/envfile", "internal/base/explain", "internal/base/membership", "internal/base/parse",
		"internal/base/textfile", "internal/base/typo", "internal/daemon/config", "internal/native/translate", "internal/node/codec", "internal/node/waitgraph",
		"internal/quorum", "internal/web/order")
	// They test the tests' own tools. What make test leaves out of them, as of testrun, runs only in the full tier.
	testTools = inModule("internal/test/conformance", "internal/test/filetrace", "internal/test/harness", "internal/test/stress")
)

// stress lists the tests of e2e that load a node in their own process, for the race detector.
var stress = []string{"TestSixtyFourClientsOnEightKeys"}

// distant lists the tests of cluster whose nodes have long or slow links, and the default time limits.
var distant = []string{"TestDistantNodes", "TestSlowLinkWithDeepQueue"}

// gate is what CI runs after make test. It checks each behaviour once.
func gate(ordinary []string) []phase {
	raced := join(without(ordinary, slices.Concat(programs, sequential, testTools)))
	phases := []phase{
		{{setup}},
		{
			{
				{name: "models", packages: join(slices.Concat(core, sequential), archtest), remainder: true},
				{name: "build-race", shell: "go list -race -test -export " + raced + " " + e2e + " " + belief + " >/dev/null"},
				{name: "belief-race", flags: "-race", packages: belief, tests: []string{"TestBeliefs"}, args: "-histories 5"},
				buildCompat,
			},
			{{name: "check", shell: "make -sk vet-gate cross-gate lint todo"}, types, buildJava},
		},
		{{generated}},
		{{
			{name: "race", flags: "-race -p 3 -parallel 4", packages: raced},
			{name: "stress", flags: "-race", packages: e2e, tests: stress, args: "-stress 5s"},
		}},
		{ // A third lane would starve the programs that tests start, such as JVMs, on two cores.
			{
				java,
				{name: "programs", flags: "-p 2 -parallel 4", packages: join(programs), skip: slices.Concat(ownStage, stress), remainder: true},
				{name: "compat", flags: "-parallel 4", packages: compat, skip: compatBuilds, remainder: true},
				{name: "cluster", flags: "-parallel 4", packages: cluster, remainder: true},
			},
			{scripts, drivers, {name: "shipped", module: "internal/test/deploy", packages: ".", tests: []string{"TestShippedSettingsKeepLocks"}}},
		},
	}
	for _, l := range slices.Concat(phases...) {
		for i := range l {
			l[i].env = harness.GateEnv + "=1"
		}
	}
	return phases
}

// fuzzed lists the fuzz targets for input from clients, peers and disks. The others only replay their corpus.
const fuzzed = "FuzzRequestDecode FuzzConnection FuzzRequest FuzzMessage FuzzMachine FuzzBatch FuzzRead FuzzTable FuzzRedisCommands FuzzRedisScript"

// fullTier is what make test-all runs after make test: every test, in every combination.
func fullTier(ordinary []string) []phase {
	demos := []string{"TestDemo", "TestDemoInRaftMode"}
	return []phase{
		{
			{setup},
			{{name: "models", packages: join(core)}, {name: "simulations", packages: sim, tests: []string{"TestSimulation", "TestRaftSimulation"}, args: "-seeds 5000 -raft-seeds 1000"}},
		},
		{
			{
				{name: "build-race", shell: "go list -race -test -export ./... >/dev/null"},
				{name: "belief-race", flags: "-race", packages: belief, tests: []string{"TestBeliefs"}, args: "-histories 10"},
				{name: "tools", shell: "make -s tools"},
				{name: "build-wine", shell: "GOOS=windows GOARCH=amd64 CGO_ENABLED=0 go list -export ./cmd/server ./cmd/holdfast >/dev/null"},
				{name: "build-redis", shell: "go -C " + redisLocks + " list -test -export ./... >/dev/null"},
				buildCompat,
				buildJava,
			},
			{
				{name: "check", shell: "make -sk vet cross lint workflows tidy todo"},
				{name: "codegen", module: "internal/web/codegen", packages: "./..."},
				{name: "archtest", packages: archtest + " " + testrun},
				types,
			},
		},
		{{generated}},
		{
			{
				{name: "race", flags: "-race -p 3 -parallel 4", packages: join(ordinary), skip: ownStage},
				{name: "cluster", flags: "-race -parallel 4", packages: cluster, skip: distant},
				{name: "compat", flags: "-race -parallel 6 -timeout 1h", packages: compat, skip: compatBuilds},
				{name: "cancels", packages: cluster, tests: []string{"TestCancelsLeaveNothing"}, args: "-cancels 100000"},
				drivers,
				{name: "faulty-clients", flags: "-tags faults", packages: conformance, tests: []string{"TestFaultyClients"}},
			},
			{ // These mostly wait.
				scripts,
				java,
				{name: "bench", module: "bench", packages: "./..."},
				{name: "redis-locks", module: redisLocks, packages: "./..."},
				{name: "run-macos", flags: "-tags maclogic -parallel 4", packages: cli + " " + cli + "/internal/runcmd"},
				{name: "wine", packages: windows},
			},
		},
		{{ // These build what they test, or measure time.
			{name: "java-release", flags: "-timeout 1h", packages: e2e, tests: javaReleases},
			{name: "deploy", module: "internal/test/deploy", flags: "-parallel 8", packages: "./...", skip: append([]string{"TestApply"}, demos...)},
			{name: "apply", module: "internal/test/deploy", flags: "-timeout 1h", packages: ".", tests: []string{"TestApply"}},
			{name: "distant", flags: "-parallel 2", packages: cluster, tests: distant},
			{name: "timed", env: harness.AloneEnv + "=1", flags: "-p 1", timed: true},
			{name: "demos", module: "internal/test/deploy", flags: "-parallel 2", packages: ".", tests: demos},
			{name: "fuzz", shell: "FUZZTIME=5 FUZZTARGETS='" + fuzzed + "' tools/fuzz.sh"},
			{name: "release", env: fromMake("TEST_REGISTRIES_DIR"), module: "internal/test/deploy", flags: "-tags release -timeout 1h", packages: ".", tests: []string{"TestRelease"}, noRerun: true},
		}},
	}
}
