//go:build linux

package cluster

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// logLine is one line of a node's log.
type logLine struct {
	readAt time.Time // when the test read it
	text   string

	Time   time.Time `json:"time"`
	Msg    string    `json:"msg"`
	Event  string    `json:"event"`
	Role   string    `json:"role"`
	Reason string    `json:"reason"`
	Peer   string    `json:"peer"`
	Detail string    `json:"detail"`
	Err    string    `json:"err"`
	Answer string    `json:"answer"`
}

// process is one run of a node's holdfastd, or of another program that a test watches.
type process struct {
	cmd    *exec.Cmd
	exited chan struct{} // closed once it has exited and its log is fully read

	mu      sync.Mutex // guards the fields below
	lines   []logLine
	role    string        // from the latest role event
	changed chan struct{} // closed and replaced at each line
}

// startProcess starts holdfastd with env as its only settings. start starts the command, possibly
// in a network namespace.
func startProcess(t *testing.T, start func(*exec.Cmd) error, env ...string) *process {
	t.Helper()
	cmd := exec.Command(serverBinary)
	cmd.Env = append([]string{"HOLDFAST_LOG_FORMAT=json"}, env...)
	return startLogged(t, cmd, start)
}

// startLogged starts cmd and collects its stderr. The process is killed when the test ends.
func startLogged(t *testing.T, cmd *exec.Cmd, start func(*exec.Cmd) error) *process {
	t.Helper()
	p := &process{cmd: cmd, exited: make(chan struct{}), changed: make(chan struct{}), role: "none"}
	stderr, err := p.cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := start(p.cmd); err != nil {
		t.Fatalf("start %s: %v", cmd.Path, err)
	}
	go p.collectLog(stderr)
	t.Cleanup(func() {
		p.cmd.Process.Kill()
		<-p.exited
	})
	return p
}

func (p *process) collectLog(stderr io.Reader) {
	defer close(p.exited)
	in := bufio.NewScanner(stderr)
	in.Buffer(nil, 1<<20)
	for in.Scan() {
		l := logLine{readAt: time.Now(), text: in.Text()}
		_ = json.Unmarshal(in.Bytes(), &l) // a line that is not JSON, such as a stack trace, is kept as text
		p.appendLine(l)
	}
	p.cmd.Wait()
}

func (p *process) appendLine(l logLine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lines = append(p.lines, l)
	if l.Event == "role" {
		p.role = l.Role
	}
	close(p.changed)
	p.changed = make(chan struct{})
}

// logText returns the whole log.
func (p *process) logText() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var b strings.Builder
	for _, l := range p.lines {
		b.WriteString("\t" + l.text + "\n")
	}
	return b.String()
}

// logMark returns the current position in the log, for linesSince and awaitLine.
func (p *process) logMark() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.lines)
}

// linesSince returns the lines after mark for which ok returns true.
func (p *process) linesSince(mark int, ok func(logLine) bool) (picked []logLine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.lines[mark:] {
		if ok(l) {
			picked = append(picked, l)
		}
	}
	return picked
}

// lastLoggedRoleIs reports whether the latest role event in the log names role.
func (p *process) lastLoggedRoleIs(role string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.role == role
}

func isRoleChange(l logLine) bool { return l.Event == "role" }

// awaitLog waits until ok accepts the log. It returns false if limit passes or the process exits
// first.
func (p *process) awaitLog(limit time.Duration, ok func(lines []logLine) bool) bool {
	deadline := time.NewTimer(limit)
	defer deadline.Stop()
	over := false
	for {
		p.mu.Lock()
		good, changed := ok(p.lines), p.changed
		p.mu.Unlock()
		switch {
		case good:
			return true
		case over:
			return false
		}
		select {
		case <-changed:
		case <-p.exited:
			over = true
		case <-deadline.C:
			over = true
		}
	}
}

// waitForOutput returns at the next log line, or after limit.
func (p *process) waitForOutput(limit time.Duration) {
	p.mu.Lock()
	changed := p.changed
	p.mu.Unlock()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	}
}

// awaitLine waits for and returns the first line after mark for which ok returns true.
func (p *process) awaitLine(t *testing.T, what string, mark int, ok func(logLine) bool) logLine {
	t.Helper()
	var found logLine
	good := p.awaitLog(testTimeout, func(lines []logLine) bool {
		for _, l := range lines[mark:] {
			if ok(l) {
				found = l
				return true
			}
		}
		return false
	})
	if !good {
		t.Fatalf("the log never told of %s:\n%s", what, p.logText())
	}
	return found
}

func (p *process) signal(t *testing.T, sig os.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil {
		t.Fatalf("signal %v: %v", sig, err)
	}
}

// awaitExit waits for the process to exit and returns its exit code, or -1 if a signal killed it.
func (p *process) awaitExit(t *testing.T) int {
	t.Helper()
	select {
	case <-p.exited:
	case <-time.After(testTimeout):
		p.cmd.Process.Signal(syscall.SIGQUIT)
		<-p.exited
		t.Fatalf("holdfastd did not end:\n%s", p.logText())
	}
	return p.cmd.ProcessState.ExitCode()
}
