//go:build linux

package docs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

var (
	takesLockPattern  = regexp.MustCompile(`holdfast (run|acquire) |v1/acquire|post acquire`)
	sampleKeyPattern  = regexp.MustCompile(`(holdfast (?:run|acquire|release) |key=)(?:"jobs/[^"]+"|[\w/-]+)`)
	sampleWaitPattern = regexp.MustCompile(`(--wait |wait=)\w+`)
	sampleWorkPattern = regexp.MustCompile(`(?m)( -- ).*?( \|\| .*)?$|^\./deploy\.sh.*|echo "work[^"]*"`)
	// What precedes a command in a transcript, a crontab, a systemd unit and a workflow.
	commandPrefixPattern = regexp.MustCompile(`^(\$ |(\S+ \* \* \* \* )|ExecStart=| *run: )`)
)

// samplesWithoutWork identifies the samples that only show a request, and protect no work.
var samplesWithoutWork = []string{
	"holdfast acquire jobs/drill",
	`|| echo "exit code $?"`,
	"key=job&lease=60",
	"key=jobs/http",
	"key=job -d lease=60 -d poll=1",
}

// shellSamples returns the samples of the manual and the help that take a lock, by their location.
func shellSamples(t *testing.T) map[string]string {
	samples := map[string]string{}
	add := func(location, text string) {
		text = strings.ReplaceAll(text, "\\\n", "")
		parts := []string{text}
		if strings.Contains(text, "holdfast run ") { // each line stands alone
			parts = strings.Split(text, "\n")
		}
		for i, part := range parts {
			if takesLockPattern.MatchString(part) && !slices.ContainsFunc(samplesWithoutWork, func(s string) bool { return strings.Contains(part, s) }) {
				samples[fmt.Sprint(location, ".", i)] = commandPrefixPattern.ReplaceAllString(part, "")
			}
		}
	}
	pages, _ := filepath.Glob(repoRoot + "/docs/*/*.md")
	helps, _ := filepath.Glob(repoRoot + "/cmd/holdfast/testdata/help/*.txt") // TestHelp keeps them current
	if len(pages) == 0 || len(helps) == 0 {
		t.Fatalf("found %d pages and %d help texts", len(pages), len(helps))
	}
	for _, page := range append(pages, readme) {
		for _, b := range codeBlocks(t, page) {
			if slices.Contains([]string{"sh", "bash", "console", "crontab", "ini", "yaml"}, b.language) {
				add(fmt.Sprint(filepath.Base(page), ":", b.line), b.text)
			}
		}
	}
	for _, help := range helps {
		_, examples, _ := strings.Cut(readFile(t, help), "\nExamples:\n")
		for i, example := range strings.Split(examples, "\n\n") {
			if !strings.HasPrefix(example, "  ") || strings.HasSuffix(help, "-macos.txt") {
				break
			}
			add(fmt.Sprint(filepath.Base(help), ":", i), strings.ReplaceAll(example[2:], "\n  ", "\n"))
		}
	}
	return samples
}

// Every shell sample that takes a lock works only while it has the lock, reports a failure, and
// frees its key.
func TestShellSamples(t *testing.T) {
	t.Parallel()
	harness.Need(t, "curl")
	node := harness.StartServer(t, harness.Holdfastd)
	r := newReader(t, readme)
	r.env = append(r.env, "HOLDFAST_ADDRS="+node.NativeAddr)
	r.writeFile("work", "#!/bin/sh\necho working\neval \"$WORK\"\n")
	local := strings.NewReplacer("bin/holdfast", "holdfast", "localhost:7621", node.HTTPAddr, "--auth-token-file jobs.token", "")
	keys := 0
	for location, text := range shellSamples(t) {
		text = sampleWorkPattern.ReplaceAllString(local.Replace(text), "${1}work$2")
		shells := []string{"bash +e", "bash -e"}
		if strings.Contains(text, "holdfast acquire") {
			shells = append(shells, "sh +e", "sh -e") // their traps differ
		}
		for _, shell := range shells {
			for name, check := range map[string]func(*shellTrial){
				"success":           (*shellTrial).succeed,
				"failing work":      (*shellTrial).fail,
				"lost lock":         (*shellTrial).loseLock,
				"busy key":          (*shellTrial).findKeyBusy,
				"cancelled waiting": (*shellTrial).cancelWait,
				"cancelled working": (*shellTrial).cancelWork,
			} {
				keys++
				key := fmt.Sprint("key", keys)
				t.Run(location+"/"+shell+"/"+name, func(t *testing.T) {
					own := *r
					own.t = t
					if strings.Contains(text, "--resource") {
						own.start("holdfast pool add " + key + " pixel-1").expectExit(0)
					}
					check(&shellTrial{&own, node, shell, key, sampleKeyPattern.ReplaceAllString(text, "${1}"+key)})
				})
			}
		}
	}
}

// shellTrial runs one sample in one shell, with a key of its own and a stand-in for its work.
type shellTrial struct {
	*reader
	node               *harness.Server
	shell, key, script string
}

func (s *shellTrial) has(pattern string) bool {
	return regexp.MustCompile(pattern).MatchString(s.script)
}

func (s *shellTrial) tries() bool { return s.has("--try|--hold-at-least") }

// run starts the sample without a terminal, as cron or a CI runner does.
func (s *shellTrial) run(work string) *terminal {
	shell, flag, _ := strings.Cut(s.shell, " ")
	cmd := exec.Command(shell, flag, "-c", s.script+"\nexit") // or bash would exec the last command by itself
	cmd.Dir, cmd.Env = s.dir, append(slices.Clone(s.env), "WORK="+work)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	p := &terminal{Process: harness.Start(s.t, cmd), t: s.t}
	s.t.Cleanup(func() { p.signalGroup(syscall.SIGKILL) })
	return p
}

// occupy takes all slots of the key, or its only resource.
func (s *shellTrial) occupy() (token string) {
	if s.has("--resource") {
		return strings.Fields(s.start("holdfast acquire -q " + s.key + " --lease 10m --resource pixel-1").expectExit(0))[0]
	}
	slots := cmp.Or(strings.TrimPrefix(regexp.MustCompile(`--slots \d+`).FindString(s.script), "--slots "), "1")
	return s.start(fmt.Sprintf("holdfast acquire -q %s --lease 10m --slots %s --weight %[2]s", s.key, slots)).expectExit(0)
}

func (s *shellTrial) users() (holders, waiters int) {
	response, err := http.Get("http://" + s.node.HTTPAddr + "/v1/lock?key=" + s.key)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	var lock struct{ Holders, Waiters []any }
	if err := json.NewDecoder(response.Body).Decode(&lock); err != nil {
		s.t.Fatal(err)
	}
	return len(lock.Holders), len(lock.Waiters)
}

func (s *shellTrial) expectEnd(p *terminal, succeeded, worked bool) {
	s.t.Helper()
	if code := p.Wait(); (code == 0) != succeeded || strings.Contains(p.Log.Text(), "working") != worked {
		s.t.Errorf("exit code %d; want success %t and work %t from\n%s", code, succeeded, worked, s.script)
	}
	if holders, _ := s.users(); worked && (holders > 0) != s.has("--hold-at-least") {
		s.t.Errorf("the key has %d holders after\n%s", holders, s.script)
	}
}

func (s *shellTrial) succeed() { s.expectEnd(s.run("exit 0"), true, true) }

func (s *shellTrial) fail() { s.expectEnd(s.run("exit 3"), false, true) }

// A sample without run learns of a loss only from its next request, and must start no work after that.
func (s *shellTrial) loseLock() {
	if s.has("holdfast run") {
		return
	}
	p := s.run("holdfast force-release " + s.key + " --http " + s.node.HTTPAddr + " --reason test --yes; exit 0")
	s.expectEnd(p, false, true)
	if strings.Count(p.Log.Text(), "working") > 1 {
		s.t.Errorf("work started after the loss in\n%s", s.script)
	}
}

func (s *shellTrial) findKeyBusy() {
	if !s.tries() && !s.has(`wait|SECONDS \+ 600`) {
		return // it waits forever, which cancelWait covers
	}
	s.occupy()
	s.script = sampleWaitPattern.ReplaceAllString(s.script, "${1}0.01")
	s.script = strings.NewReplacer("SECONDS + 600", "SECONDS", "poll=5", "poll=0.01").Replace(s.script)
	s.expectEnd(s.run("exit 0"), s.has("-eq 75"), false)
}

// cancel signals the whole process group, or for a CI step only the shell, as a runner does.
func (s *shellTrial) cancel(p *terminal) {
	if s.has(`\$BUILD_ID|\$GITHUB_`) {
		p.Signal(syscall.SIGTERM)
	} else {
		p.signalGroup(syscall.SIGTERM)
	}
}

func (s *shellTrial) cancelWait() {
	if s.tries() {
		return
	}
	queued := func() bool {
		_, waiters := s.users()
		return waiters > 0
	}
	token := s.occupy()
	p := s.run("exit 0")
	harness.Poll(s.t, "the sample to queue", queued)
	s.cancel(p)
	s.expectEnd(p, false, false)
	harness.Poll(s.t, "the sample to leave the queue", func() bool { return !queued() })
	if !s.has("holdfast acquire|post acquire") {
		return
	}
	// If only the shell is signalled, the acquire continues, and its grant must be released.
	p = s.run("exit 0")
	harness.Poll(s.t, "the sample to queue again", queued)
	p.Signal(syscall.SIGTERM)
	s.start("holdfast release " + s.key + " " + token).expectExit(0)
	s.expectEnd(p, false, false)
	s.start("holdfast acquire --try --lease=30s " + s.key).expectExit(0)
}

func (s *shellTrial) cancelWork() {
	p := s.run("exec tail -f /dev/null").expect("^working")
	s.cancel(p)
	s.expectEnd(p, false, true)
	if s.has("holdfast run") {
		return
	}
	// If only the shell is signalled, the work continues, and must keep the key.
	p = s.run("kill $PPID; holdfast acquire " + s.key + " --lease=30s --wait 100ms")
	s.expectEnd(p, false, true)
}
