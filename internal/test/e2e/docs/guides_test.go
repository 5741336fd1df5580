//go:build linux

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/test/harness"
	"holdfast/internal/test/pgtest"
)

const guidesDir = repoRoot + "/docs/guides"

var guideScenarios = map[string]func(*testing.T, *reader){
	"ci-pipeline.md":     followCIPipeline,
	"cron.md":            followCron,
	"fencing.md":         followFencing,
	"leader-election.md": followLeaderElection,
	"service.md":         followService,
	"sharing.md":         followSharing,
	"spring.md":          followSpring,
}

// Each guide has a scenario that runs all its blocks. Go samples are only compiled, by
// TestGoSamplesCompile.
func TestGuides(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	guides, err := os.ReadDir(guidesDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, guide := range guides {
		t.Run(guide.Name(), func(t *testing.T) {
			t.Parallel()
			follow := guideScenarios[guide.Name()]
			if follow == nil {
				t.Fatal("the guide has no scenario")
			}
			r := newReader(t, filepath.Join(guidesDir, guide.Name()))
			follow(t, r)
			for _, b := range r.blocks {
				if !r.used[b.line] && b.language != "go" {
					t.Errorf("the scenario does not run the block at line %d", b.line)
				}
			}
		})
	}
}

// enterRepository returns a command that changes to the repository. It first compiles the example,
// which on a busy machine can take longer than a wait for its output may.
func enterRepository(t *testing.T, r *reader, example string) string {
	root, err := filepath.Abs(repoRoot)
	if err != nil {
		t.Fatal(err)
	}
	cd := "cd " + shellQuote(root) + "\n"
	if out, err := r.shell(cd + "go run -exec true ./examples/" + example).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return cd
}

func followCron(t *testing.T, r *reader) {
	r.startCluster("--scope lock --prefix jobs/")
	r.installJobs("sync-orders")
	variables, line, _ := strings.Cut(r.block("PATH=", "/usr/local/bin", r.dir+":"+filepath.Dir(harness.Holdfast.Path()),
		"n1.example,n2.example,n3.example", strings.Join(r.hosts, ","), "/etc/jobs", r.dir), "*/5 * * * * ")
	if !strings.HasSuffix(readFile(t, repoRoot+"/examples/cron/crontab"), line) {
		t.Error("the job differs from that of examples/cron/crontab")
	}
	cron := "env -i " + strings.ReplaceAll(variables, "\n", " ") + "sh -c " + shellQuote(line)
	expectSkip := func() {
		t.Helper()
		if mail := r.start(cron).expectExit(0); mail != "" {
			t.Errorf("a host that should skip the job printed %q", mail)
		}
	}
	first := r.start(cron).expect("^working")
	expectSkip()
	r.killActiveNode()
	first.finish()
	expectSkip()

	r.expectTranscript(r.block("jobs/trial"))
	verifyTimerUnits(t, r)

	for _, n := range r.nodes {
		n.Kill()
	}
	r.start(cron).expect("^holdfast: ").expectExit(1)
}

func followLeaderElection(t *testing.T, r *reader) {
	harness.Need(t, "python3", "node")
	cd := enterRepository(t, r, "leader")
	python, node := cd+"PYTHONPATH=clients/python exec python3 -Buc ", cd+"exec node --input-type=module -e "
	r.writeFile("Scheduler.java", r.block("class Scheduler", "10.0.0.7", "java", "ofSeconds(10)", "ofSeconds(600)"))
	r.writeFile("FindLeader.java", r.block("class FindLeader"))
	java := func(class string) string {
		return "exec" + shellCommand(harness.JavaCommand(t, class, r.dir+"/Scheduler.java", r.dir+"/FindLeader.java"))
	}
	r.startCluster("--scope lock,read --prefix scheduler")
	r.installJobs("scheduler")
	followers := []*terminal{
		r.start(python + shellQuote(r.block("from_env().follow"))),
		r.start(node + shellQuote(r.block("fromEnv().follow"))),
		r.start(java("FindLeader")),
		r.start(r.block("--follow")),
	}
	expectLeader := func(leader *terminal, host string) {
		t.Helper()
		leader.expect("^(leading|working)")
		for _, follower := range followers {
			follower.expect(host + ":8080")
		}
	}
	inGo := r.start(cd + r.block("go run"))
	expectLeader(inGo, "10.0.0.7")
	inShell := r.startWaiter(r.block("holdfast run", "10.0.0.7", "shell"), 1)
	leadInPython := python + shellQuote(r.block("from_env().lead", "10.0.0.7", "python", "lease=10", "lease=600"))
	leadInNode := node + shellQuote(r.block("fromEnv().lead", "10.0.0.7", "node", "10_000", "600_000"))
	inPython := r.startWaiter(leadInPython, 2)
	inNode := r.startWaiter(leadInNode, 3)
	inJava := r.startWaiter(java("Scheduler"), 4)

	r.killActiveNode()
	inGo.signalGroup(syscall.SIGINT)
	expectLeader(inShell, "shell")
	depose := func() {
		r.awaitOutput("holdfast show scheduler", "WAITER")
		r.start(asAdmin + "force-release scheduler --reason test --yes").expectExit(0)
	}
	depose()
	inShell.expectExit(76)
	hosts := []string{"python", "node", "java"}
	candidates := []*terminal{inPython, inNode, inJava}
	for i, candidate := range candidates { // each campaigns again after a loss
		expectLeader(candidate, hosts[i])
		depose()
		r.awaitOutput("holdfast show scheduler", `(?m)^2 `)
	}
	for i, candidate := range candidates { // the leases outlast the test, so only a release passes the key on
		expectLeader(candidate, hosts[i])
		candidate.Signal(syscall.SIGTERM)
		candidate.Wait()
	}
	for _, command := range []string{leadInPython, leadInNode} {
		leader := r.start(command).expect("^leading")
		leader.Signal(syscall.SIGINT)
		leader.expectExit(0)
	}
	r.start("holdfast acquire --try --lease=30s scheduler").expectExit(0)
}

// followSharing gives each section of the guide a cluster of its own.
func followSharing(t *testing.T, guide *reader) {
	for name, follow := range map[string]func(*reader){
		"semaphores": followGPUPool,
		"devices":    followSharedDevices,
		"readers":    followReadersAndWriter,
	} {
		t.Run(name, func(t *testing.T) {
			r := newReader(t, filepath.Join(guidesDir, "sharing.md"))
			r.used = guide.used
			follow(r)
		})
	}
}

func followGPUPool(r *reader) {
	r.startCluster("--scope lock,read --prefix jobs/")
	r.installJobs("python")
	var jobs []*terminal
	for gpu := range 4 {
		jobs = append(jobs, r.start(r.block("--slots 4")).expect(fmt.Sprint("^working ", gpu)))
	}
	fifth := r.startWaiter(r.block("--slots 4"), 1)
	r.start(r.block("holdfast show")).expect("SLOT").expect("WAITER").expectExit(0)
	r.killActiveNode()
	jobs[2].finish()
	jobs[2] = fifth.expect("^working 2")

	resize := r.block("--resize")
	r.start(r.block("--resize", " --resize", "")).expectExit(125)
	for gpu, old := range jobs {
		resized := r.startWaiter(resize, 1)
		old.finish()
		resized.expect(fmt.Sprint("^working ", gpu))
	}
	r.start(resize).expect("^working 4")
	r.start(r.block("--weight 2")).expect("^working 5,6$")
}

// Jobs of mixed sizes keep their GPUs and their order when the leader is killed.
func TestGPUGuideWithWeights(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	r := newReader(t, filepath.Join(guidesDir, "sharing.md"))
	r.startCluster("--scope lock,read --prefix jobs/", "HOLDFAST_NATIVE_STANDBY=forward", "HOLDFAST_HTTP_STANDBY=forward",
		"HOLDFAST_MAX_HOLDERS=6", "HOLDFAST_MAX_WAITERS=4")
	r.installJobs("python")
	r.awaitOutput(asAdmin+"status", "cluster version 5")
	job := func(weight int) string { return r.block("--weight 2", "--weight 2", fmt.Sprint("--weight ", weight)) }
	one := r.start(job(1)).expect("^working 0$")
	two := r.start(job(2)).expect("^working 1,2$")
	four := r.start(job(4)).expect("^working 3,4,5,6$")
	heavy, light := r.startWaiter(job(4), 1), r.startWaiter(job(1), 2) // the light job would fit
	r.killActiveNode()
	one.finish()
	r.awaitOutput(r.block("holdfast show"), `(?s)6 of 8.*\n2 `) // both still wait
	two.finish()
	heavy.expect("^working 0,1,2,7$")
	four.finish()
	light.expect("^working 3$")
	heavy.finish()
	r.start(job(9)).expect("--weight: 9 is more than slots").expectExit(125)
}

func followSharedDevices(r *reader) {
	r.startCluster("--scope lock,read --prefix phones")
	r.writeFile("make", "#!/bin/sh\necho working $2\nexec cat\n")
	job := r.block("--resource")
	r.start(r.block("pool add", "holdfast ", asAdmin)).expectExit(0)
	first := r.start(job).expect("^working DEVICE=pixel-1$")
	second := r.start(job).expect("^working DEVICE=pixel-2$")
	r.start(r.block("pool disable", "holdfast ", asAdmin)).expectExit(0)
	second.finish()
	third := r.start(r.block("--resource", "pixel-*", "pixel-2")).expect(`waiting for "phones": resource "pixel-2" is disabled: new battery`)
	r.killActiveNode()
	r.awaitOutput("holdfast show phones", `pixel-2 +disabled +new battery`)
	r.start(r.block("pool enable", "holdfast ", asAdmin)).expectExit(0)
	third.expect("^working DEVICE=pixel-2$").finish()
	first.finish()
}

func followReadersAndWriter(r *reader) {
	r.startCluster("--scope lock,read --prefix jobs/")
	r.installJobs("report.sh", "rebuild.sh")
	read, show := r.block("./report.sh"), "holdfast show jobs/dataset"
	first, second := r.start(read).expect("^working"), r.start(read).expect("^working")
	writer := r.startWaiter(r.block("./rebuild.sh"), 1)
	third, fourth := r.startWaiter(read, 2), r.startWaiter(read, 3)
	r.killActiveNode()
	first.finish()
	r.awaitOutput(show, `(?m)^3 `) // all three still wait
	second.finish()
	writer.expect("^working")
	r.awaitOutput(show, `(?m)^2 `)
	writer.finish()
	third.expect("^working")
	fourth.expect("^working")
}

func followCIPipeline(t *testing.T, r *reader) {
	harness.Need(t, "haproxy")
	r.start(r.block("holdfast token")).expectExit(0)
	r.startCluster("--scope read", strings.Fields(r.block("HOLDFAST_BASE_PATH", "10.0.0.9", "127.0.0.1"))...)

	front := harness.ReserveHost(t)
	frontCA := certstest.New(t, "front")
	pair := frontCA.Issue(t, certstest.Valid, front)
	r.writeFile("both.crt", readFile(t, frontCA.File)+readFile(t, r.dir+"/ca.crt"))
	r.env = append(r.env, "HOLDFAST_TLS_CA="+r.dir+"/both.crt")
	r.writeFile("locks.pem", readFile(t, pair.Cert)+readFile(t, pair.Key))
	bind, servers, _ := strings.Cut(r.block("bind ", ":443", front+":8443", "/etc/haproxy", r.dir,
		"n1.example:", r.hosts[0]+":", "n2.example:", r.hosts[1]+":", "n3.example:", r.hosts[2]+":", ".example", ""), "\n") // as the page says for IP addresses
	config := regexp.MustCompile(`bind .*`).ReplaceAllString(readFile(t, repoRoot+"/examples/proxy/haproxy.cfg"), bind)
	r.writeFile("haproxy.cfg", regexp.MustCompile(`( +server n\d .*\n)+`).ReplaceAllString(config, servers))
	r.start("haproxy -db -n 200 -f haproxy.cfg").expect("is DOWN").expect("is DOWN") // the standbys

	r.installJobs("deploy.sh")
	step := r.block("HOLDFAST_PROXY") + r.block("./deploy.sh", "locks.example.com", front+":8443")
	pipeline := func(id int, tokenFile string) string {
		return fmt.Sprintf("unset HOLDFAST_AUTH_TOKEN_FILE\nexport BUILD_ID=%d INGRESS_TOKEN=login HOLDFAST_AUTH_TOKEN=$(cat %s)\n%s", id, tokenFile, step)
	}
	first := r.start(pipeline(1, "ci.token")).expect("^working")
	cancelled, next := r.startWaiter(pipeline(2, "ci.token"), 1), r.startWaiter(pipeline(3, "ci.token"), 2)
	next.expect("pipeline-1")
	cancelled.Signal(syscall.SIGTERM)
	cancelled.expectExit(143)
	r.start(pipeline(4, "jobs.token")).expectExit(125)
	r.killActiveNode()
	r.awaitOutput(asAdmin+"show deploy/production -o json", `(?s)pipeline-1.*pipeline-3.*"connected": true`)
	first.finish()
	next.expect("^working").finish()

	followGitHubStep(t, r, front+":8443")
}

func followFencing(t *testing.T, r *reader) {
	harness.Need(t, "psql")
	database := pgtest.Start(t)
	worker := enterRepository(t, r, "postgres") + r.block("go run", "postgres://localhost/test?sslmode=disable&", database+" ")
	r.startCluster("--scope lock --prefix orders")
	first := r.start(worker).expect("^wrote an order")
	second := r.start(worker)
	first.signalGroup(syscall.SIGSTOP)
	second.expect("^wrote an order")
	first.signalGroup(syscall.SIGCONT)
	first.expect("stale fencing token").expectExit(1)

	sql := func(statements string) *terminal {
		return r.start("psql -Xv ON_ERROR_STOP=1 " + shellQuote(database) + " <<<" + shellQuote(statements))
	}
	sql(r.block("INSERT", "$1", "16")).expect("INSERT 0 1")
	sql(r.block("INSERT", "$1", "8")).expect("INSERT 0 0")
	// Package client/fence runs this recipe against a stale holder, in every interleaving.
	sql("CREATE TABLE account AS SELECT 7 AS id, 0 AS balance;" + r.block("ALTER", "$1", "16", "$2", "7", "$3", "1")).expect("UPDATE 1").expect("UPDATE 1")
}
