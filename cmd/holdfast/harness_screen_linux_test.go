package main

import (
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gdamore/tcell/v3/vt"
	"golang.org/x/sys/unix"

	"holdfast/internal/test/harness"
)

// emulatedScreen is a terminal emulator: it renders a program's output and responds to its terminal
// queries.
type emulatedScreen struct {
	*terminal
	writing    sync.Mutex // held while the emulator is ahead of rawOutput
	emulator   vt.MockTerm
	rawOutput  outputBuffer
	outputDone chan struct{} // closed when all of the program's output has been read
}

func (tty *terminal) startEmulator() *emulatedScreen {
	tty.t.Helper()
	s := &emulatedScreen{terminal: tty, emulator: vt.NewMockTerm(vt.MockOptSize{X: 80, Y: 24}), rawOutput: outputBuffer{written: make(chan struct{}, 1)}, outputDone: make(chan struct{})}
	if err := s.emulator.Start(); err != nil {
		tty.t.Fatal(err)
	}
	answered := make(chan struct{})
	go func() {
		defer close(s.outputDone)
		io.Copy(s, tty.master)
	}()
	go func() {
		defer close(answered)
		io.Copy(tty.master, s)
	}()
	tty.t.Cleanup(func() {
		s.emulator.Stop()
		tty.master.SetDeadline(time.Unix(1, 0))
		<-s.outputDone
		<-answered
	})
	return s
}

func (s *emulatedScreen) Write(b []byte) (int, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if n, err := s.emulator.Write(b); err != nil {
		return n, err
	}
	return s.rawOutput.Write(b)
}

// Read returns whole responses to the program's queries. The emulator emits them byte by byte, and a
// key that is typed in the middle of one is lost.
func (s *emulatedScreen) Read(b []byte) (int, error) {
	n, err := s.emulator.Read(b)
	if err != nil {
		return n, err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.emulator.Drain() // so that the next read does not block
	rest, err := s.emulator.Read(b[n:])
	return n + rest, err
}

// resize changes the terminal's size, as a window manager would.
func (s *emulatedScreen) resize(columns, rows uint16) {
	s.t.Helper()
	s.emulator.SetSize(vt.Coord{X: vt.Col(columns), Y: vt.Row(rows)})
	s.withMasterFD(func(fd int) error {
		return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: columns})
	})
}

// modes returns the terminal's termios settings, and whether the alternate screen is active.
func (s *emulatedScreen) modes() (modes unix.Termios, alternate bool) {
	s.t.Helper()
	s.withMasterFD(func(fd int) error {
		termios, err := unix.IoctlGetTermios(fd, unix.TCGETS)
		if err == nil {
			modes = *termios
		}
		return err
	})
	s.writing.Lock()
	defer s.writing.Unlock()
	written := s.rawOutput.String()
	return modes, strings.LastIndex(written, "\x1b[?1049h") > strings.LastIndex(written, "\x1b[?1049l")
}

func (s *emulatedScreen) withMasterFD(do func(fd int) error) {
	s.t.Helper()
	raw, err := s.master.SyscallConn()
	if err == nil {
		if failed := raw.Control(func(fd uintptr) { err = do(int(fd)) }); failed != nil {
			err = failed
		}
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *emulatedScreen) lines() (lines []string) {
	size := s.emulator.Backend().GetSize()
	for y := range size.Y {
		var b strings.Builder
		for x := vt.Col(0); x < size.X; x++ {
			cell := s.emulator.GetCell(vt.Coord{X: x, Y: y})
			if cell.C == "" {
				cell.C = " "
			}
			b.WriteString(cell.C)
			x += vt.Col(max(cell.W-1, 0))
		}
		lines = append(lines, b.String())
	}
	return lines
}

// awaitText waits until the screen shows all of texts, and returns its lines.
func (s *emulatedScreen) awaitText(texts ...string) []string {
	s.t.Helper()
	return s.awaitLines(func(lines []string) bool {
		all := strings.Join(lines, "\n")
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(all, text) })
	}, texts...)
}

// awaitLine waits until the screen line with the given index begins with prefix.
func (s *emulatedScreen) awaitLine(index int, prefix string) {
	s.t.Helper()
	s.awaitLines(func(lines []string) bool { return strings.HasPrefix(lines[index], prefix) }, prefix)
}

func (s *emulatedScreen) awaitLines(found func([]string) bool, wanted ...string) []string {
	s.t.Helper()
	giveUp := time.After(harness.Timeout)
	for {
		lines := s.lines()
		if found(lines) {
			return lines
		}
		select {
		case <-s.rawOutput.written:
		case <-giveUp:
			s.t.Fatalf("the terminal does not show %q, but\n%s", wanted, strings.Join(lines, "\n"))
		}
	}
}
