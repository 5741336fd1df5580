package harness

import (
	"bytes"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"
)

// Line is one line of a program's output.
type Line struct {
	Text   string
	ReadAt time.Time      // when the test received it
	Fields map[string]any // nil unless it is a JSON object
}

// Field returns a string field of a JSON line, or "".
func (l Line) Field(name string) string {
	s, _ := l.Fields[name].(string)
	return s
}

// Log collects a program's output and lets tests wait for its lines. It is safe for concurrent use.
type Log struct {
	mu      sync.Mutex // guards the fields below
	lines   []Line
	partial []byte // output after the last newline
	next    int    // the first line that Next has not passed
	ended   bool
	changed chan struct{} // closed and replaced at each write, and at the end
}

// NewLog returns an empty log.
func NewLog() *Log { return &Log{changed: make(chan struct{})} }

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partial = append(l.partial, p...)
	for {
		text, rest, found := bytes.Cut(l.partial, []byte("\n"))
		if !found {
			l.notifyLocked()
			return len(p), nil
		}
		l.appendLocked(text)
		l.partial = rest
	}
}

// end completes the last line and tells waiters that no more will follow.
func (l *Log) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.partial) > 0 {
		l.appendLocked(l.partial)
	}
	l.partial, l.ended = nil, true
	l.notifyLocked()
}

func (l *Log) appendLocked(text []byte) {
	line := Line{Text: string(text), ReadAt: time.Now()}
	_ = json.Unmarshal(text, &line.Fields) // other lines, such as a stack trace, have only their text
	l.lines = append(l.lines, line)
}

func (l *Log) notifyLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Text returns the output so far.
func (l *Log) Text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return join(l.lines) + string(l.partial)
}

// Unread returns the lines that Next has not passed.
func (l *Log) Unread() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return join(l.lines[l.next:])
}

func join(lines []Line) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(line.Text + "\n")
	}
	return b.String()
}

// Mark returns the current position, for LinesSince and AwaitLine.
func (l *Log) Mark() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.lines)
}

// LinesSince returns the lines after mark that match.
func (l *Log) LinesSince(mark int, match func(Line) bool) (found []Line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines[mark:] {
		if match(line) {
			found = append(found, line)
		}
	}
	return found
}

// AwaitLine waits for the first line after mark that matches.
func (l *Log) AwaitLine(t testing.TB, what string, mark int, match func(Line) bool) Line {
	t.Helper()
	line, _ := l.await(t, what, mark, match)
	return line
}

// Next is like AwaitLine, but starts after the line that it returned last.
func (l *Log) Next(t testing.TB, what string, match func(Line) bool) Line {
	t.Helper()
	l.mu.Lock()
	mark := l.next
	l.mu.Unlock()
	line, index := l.await(t, what, mark, match)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next = index + 1
	return line
}

func (l *Log) await(t testing.TB, what string, index int, match func(Line) bool) (Line, int) {
	t.Helper()
	deadline := time.NewTimer(Timeout)
	defer deadline.Stop()
	for {
		l.mu.Lock()
		lines, ended, changed := l.lines, l.ended, l.changed
		l.mu.Unlock()
		for ; index < len(lines); index++ {
			if match(lines[index]) {
				return lines[index], index
			}
		}
		if ended {
			t.Fatalf("the program exited without logging %s:\n%s", what, l.Text())
		}
		select {
		case <-changed:
		case <-deadline.C:
			t.Fatalf("timed out waiting for %s in the log:\n%s", what, l.Text())
		}
	}
}
