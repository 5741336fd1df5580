//go:build linux

package docs

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/harness"
)

// reader follows a page in several terminals at once.
type reader struct {
	t      *testing.T
	blocks []codeBlock
	used   map[int]bool // by line
	dir    string       // the working directory, which is also in PATH
	env    []string

	hosts []string
	nodes []*harness.Server
}

func newReader(t *testing.T, page string) *reader {
	r := &reader{t: t, blocks: codeBlocks(t, page), used: map[int]bool{}, dir: t.TempDir()}
	r.env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "HOLDFAST_") })
	r.env = append(r.env, harness.StateEnv(t), "PATH="+r.dir+":"+filepath.Dir(harness.Holdfast.Path())+":"+os.Getenv("PATH"))
	return r
}

// block returns the first code block that contains text, with pairs of old and new text replaced.
func (r *reader) block(text string, replacements ...string) string {
	r.t.Helper()
	i := slices.IndexFunc(r.blocks, func(b codeBlock) bool { return strings.Contains(b.text, text) })
	if i < 0 {
		r.t.Fatalf("no block contains %q", text)
	}
	b := r.blocks[i]
	for pair := range slices.Chunk(replacements, 2) {
		if !strings.Contains(b.text, pair[0]) {
			r.t.Fatalf("the block at line %d does not contain %q", b.line, pair[0])
		}
	}
	r.used[b.line] = true
	return strings.NewReplacer(replacements...).Replace(b.text)
}

// writeFile writes through a shell. A child that another test forks would keep a file of this process
// open, and a script could then not be executed.
func (r *reader) writeFile(name, text string) {
	r.start(fmt.Sprintf("printf %%s %s >%s; chmod 700 %[2]s", shellQuote(text), name)).expectExit(0)
}

// installJobs writes stand-ins for the reader's own programs. Each prints "working" and its GPU, and
// runs until finish is called.
func (r *reader) installJobs(names ...string) {
	for _, name := range names {
		r.writeFile(name, "#!/bin/sh\necho working $CUDA_VISIBLE_DEVICES\nexec cat\n")
	}
}

// startCluster starts the three nodes that holdfast setup configures, as the production walkthrough
// does. The reader's token gets the given flags of holdfast token.
func (r *reader) startCluster(tokenFlags string, settings ...string) {
	setup := "holdfast setup cluster"
	for i := range 3 {
		r.hosts = append(r.hosts, harness.ReserveHost(r.t))
		setup += fmt.Sprintf(" n%d=%s", i+1, r.hosts[i])
	}
	r.start(setup + "; cat cluster/tokens >>tokens; cp cluster/admin.token cluster/ca.crt .").expectExit(0)
	r.start("holdfast token jobs --file tokens " + tokenFlags + " >jobs.token").expectExit(0)
	for i, host := range r.hosts {
		folder := fmt.Sprintf("%s/cluster/n%d", r.dir, i+1)
		onThisMachine := strings.NewReplacer("/etc/holdfast/tokens", r.dir+"/tokens", "/etc/holdfast", folder, "/var/lib/holdfast", r.t.TempDir(), "ADDR=:", "ADDR="+host+":")
		generated := settingPattern.FindAllString(onThisMachine.Replace(readFile(r.t, folder+"/env")), -1)
		r.nodes = append(r.nodes, harness.StartServer(r.t, harness.Holdfastd, slices.Concat(generated, []string{harness.LongFailureTimeout}, settings)...))
	}
	r.env = append(r.env, "HOLDFAST_ADDRS="+strings.Join(r.hosts, ","), "HOLDFAST_TLS_CA="+r.dir+"/ca.crt", "HOLDFAST_AUTH_TOKEN_FILE="+r.dir+"/jobs.token")
	r.awaitOutput(asAdmin+"member can-stop n1", "n1 can stop")
}

var settingPattern = regexp.MustCompile(`(?m)^HOLDFAST_.*`)

const asAdmin = "holdfast --auth-token-file admin.token "

// awaitOutput repeats commands until their output matches pattern, and returns the submatches.
func (r *reader) awaitOutput(commands, pattern string) (found []string) {
	r.t.Helper()
	var out []byte
	if !harness.Eventually(func() bool {
		out, _ = r.shell(commands).CombinedOutput()
		found = regexp.MustCompile(pattern).FindStringSubmatch(string(out))
		return found != nil
	}) {
		r.t.Fatalf("%s: no %q in\n%s", commands, pattern, out)
	}
	return found
}

// startWaiter starts commands that must queue for the only key in use, at the given position.
func (r *reader) startWaiter(commands string, position int) *terminal {
	r.t.Helper()
	waiter := r.start(commands)
	r.awaitOutput(asAdmin+"ls -o json", fmt.Sprintf(`"waiters":%d\b`, position))
	return waiter
}

func (r *reader) killActiveNode() {
	number := r.awaitOutput(asAdmin+"status", `(?m)^n(\d) is active`)[1]
	r.nodes[number[0]-'1'].Kill()
}

func (r *reader) shell(commands string) *exec.Cmd {
	cmd := exec.Command("bash", "-ec", commands)
	cmd.Dir, cmd.Env = r.dir, r.env
	return cmd
}

// terminal runs commands in their own process group, as an interactive shell does.
type terminal struct {
	*harness.Process
	t     *testing.T
	stdin io.WriteCloser
}

func (r *reader) start(commands string) *terminal {
	cmd := r.shell(commands)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		r.t.Fatal(err)
	}
	p := &terminal{harness.Start(r.t, cmd), r.t, stdin}
	r.t.Cleanup(func() {
		stdin.Close()
		p.signalGroup(syscall.SIGKILL)
	})
	return p
}

func (p *terminal) signalGroup(sig syscall.Signal) {
	if p.Running() {
		syscall.Kill(-p.Cmd.Process.Pid, sig)
	}
}

// expect waits for the next line that matches pattern.
func (p *terminal) expect(pattern string) *terminal {
	p.t.Helper()
	re := regexp.MustCompile(pattern)
	p.Log.Next(p.t, pattern, func(l harness.Line) bool { return re.MatchString(l.Text) })
	return p
}

// send types a line. The program may have ended already.
func (p *terminal) send(line string) *terminal {
	fmt.Fprintln(p.stdin, line)
	return p
}

// expectExit returns the whole output.
func (p *terminal) expectExit(want int) string {
	p.t.Helper()
	if code := p.Wait(); code != want {
		p.t.Fatalf("exit code %d, want %d:\n%s", code, want, p.Log.Text())
	}
	return p.Log.Text()
}

// finish ends a job of installJobs, which must have kept its lock.
func (p *terminal) finish() {
	p.t.Helper()
	p.stdin.Close()
	p.expectExit(0)
}
