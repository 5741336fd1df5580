package locks_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	. "holdfast/internal/locks"
)

var rewrite = flag.Bool("rewrite", false, "write the scenarios in testdata anew, with what the table answers")

// TestScenarios runs the scripts in testdata/*.txt. Each block has comments, steps, a line of
// dashes and the expected output; testdata/README.md lists the steps. Every step is also checked
// against the model.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { runScript(t, file) })
	}
}

func runScript(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	var s *scenario
	for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		steps, want, _ := strings.Cut(block, "\n----")
		out.WriteString(steps)
		if s != nil {
			s.out.Reset()
		}
		for line := range strings.SplitSeq(steps, "\n") {
			switch {
			case line == "" || strings.HasPrefix(line, "#"):
				continue
			case strings.HasPrefix(line, "new"):
				s = newScenario()
			}
			if err := s.runLine(strings.Fields(line)); err != nil {
				t.Fatalf("%s: %q: %v", file, line, err)
			}
		}
		got := ""
		if s != nil && s.out.Len() > 0 {
			got = "\n----\n" + strings.TrimSuffix(s.out.String(), "\n")
		}
		out.WriteString(got + "\n\n")
		if want = strings.TrimSpace(want); !*rewrite && want != strings.TrimSpace(strings.TrimPrefix(got, "\n----\n")) {
			t.Errorf("%s:\n%s\nanswers\n%s\nnot\n%s", file, steps, strings.TrimPrefix(got, "\n----\n"), want)
		}
	}
	if *rewrite {
		if err := os.WriteFile(file, []byte(strings.TrimSpace(out.String())+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// scenario is the state of one case in a script: a harness, and the names of its sessions and
// tokens.
type scenario struct {
	*harness
	out           strings.Builder
	cfg           Config
	sessions      map[string]Session // the latest session of each client name
	detached      map[string]bool    // client names whose session has detached
	lastSessionID uint64
	tokens        []Token // granted tokens, named t1, t2, ... in scripts
	remoteEvents  []Event // the other node's state for the next merge
	merging       bool
	rawTokens     bool
}

func newScenario() *scenario {
	return &scenario{sessions: map[string]Session{}, detached: map[string]bool{}, cfg: Config{
		KeepTombstones: true,
		DefaultLease:   30 * time.Second, MaxLease: time.Hour, ReattachGrace: 5 * time.Second,
		MaxKeys: 1000, MaxKeyBytes: 1 << 20, MaxAllHolders: 10_000, MaxOwnerBytes: 1 << 20, MaxWaiters: 1000, MaxWaitersPerKey: 1000, MaxPending: 1000,
	}}
}

// runLine runs one line of a script.
func (s *scenario) runLine(words []string) error {
	a, err := parseStepArgs(words[1:])
	if err != nil {
		return err
	}
	switch words[0] {
	case "new":
		return s.startTable(a)
	case "do":
		return s.runCommand(words[1], words[2], a)
	case "advance", "late":
		d, err := time.ParseDuration(words[1])
		if err != nil {
			return err
		}
		s.now = s.now.Add(d)
		if words[0] == "advance" {
			return s.advance(int(a.numbers["max"]))
		}
	case "promote":
		for clientName := range s.sessions {
			s.detached[clientName] = true
		}
		return s.promote()
	case "activate":
		return s.activate()
	case "rouse":
		return s.continueActivation(int(a.numbers["max"]))
	case "step-down":
		return s.stepDown()
	case "there":
		return s.addRemoteEvent(words[1], a)
	case "merge":
		s.merging = true
		defer func() { s.merging, s.remoteEvents = false, nil }()
		return s.merge(s.remoteEvents)
	case "trim":
		return s.trimTombstones(a.numbers["keep"])
	case "ended":
		first, next := s.table.TombstoneRange()
		fmt.Fprintf(&s.out, "ended: places %d to %d\n", first, next)
	case "view":
		s.printView(a.keyAt(0))
	case "stats":
		st := s.table.Stats()
		fmt.Fprintf(&s.out, "keys=%d held=%d waiters=%d key-bytes=%d\n", st.Keys, st.Held, st.Waiters, st.KeyBytes)
	case "next":
		fmt.Fprintln(&s.out, s.formatNextDeadline())
	default:
		return fmt.Errorf("unknown step")
	}
	return nil
}

func (s *scenario) startTable(a stepArgs) error {
	for name, field := range map[string]*int{"max-holders": &s.cfg.MaxAllHolders, "max-keys": &s.cfg.MaxKeys, "max-waiters": &s.cfg.MaxWaiters,
		"max-key-waiters": &s.cfg.MaxWaitersPerKey, "max-pending": &s.cfg.MaxPending, "max-sweep": &s.cfg.MaxSweep} {
		if n, ok := a.numbers[name]; ok {
			*field = int(n)
		}
	}
	if n, ok := a.numbers["max-key-bytes"]; ok {
		s.cfg.MaxKeyBytes = int64(n)
	}
	s.cfg.Rank, s.cfg.ClockAtZero = uint8(a.numbers["rank"]), a.numbers["clock"]
	if d, ok := a.durations["grace"]; ok {
		s.cfg.ReattachGrace = d
	}
	s.cfg.KeepInheritedBound = a.flags["keep-inherited-bound"]
	s.cfg.OwnerOnly = a.flags["owner-only"]
	s.rawTokens = a.flags["raw-tokens"]
	s.harness = newHarness(s.cfg, MaxVersion, &coverage{})
	if s.rawTokens {
		s.onEffects = s.printEffects
	}
	err := s.compareStep()
	s.onEffects = s.printEffects
	return err
}

// attach opens a new session for the named client.
func (s *scenario) attach(clientName, identity string) error {
	s.lastSessionID++
	s.sessions[clientName] = Session(s.lastSessionID<<32 | s.lastSessionID)
	delete(s.detached, clientName)
	return s.do(Command{Op: OpAttach, Session: s.sessions[clientName],
		Origin: &Origin{Owner: clientName, Transport: "native", Identity: identity}})
}

// runCommand runs "do CLIENT OP ...". A client without a session is attached first, except that
// "undelivered" and "detach" use its detached session.
func (s *scenario) runCommand(clientName, op string, a stepArgs) error {
	if op == "attach" {
		return s.attach(clientName, a.values["identity"])
	}
	if s.sessions[clientName] == 0 || s.detached[clientName] && op != "undelivered" && op != "detach" {
		if err := s.attach(clientName, ""); err != nil {
			return err
		}
	}
	c := Command{Session: s.sessions[clientName], Ref: a.numbers["ref"], Key: a.keyAt(2), Slots: uint16(a.numbers["slots"]),
		Token: s.parseToken(a.values["token"]), Lease: a.durations["lease"], Wait: a.durations["wait"], Ticket: ticketOf(a.values["ticket"])}
	c.Operator, c.AtLeast, c.Conditional = a.flags["operator"], a.flags["at-least"], a.flags["conditional"]
	c.Weight = uint16(a.numbers["weight"])
	c.Resize, c.Final, c.Value = a.flags["resize"], a.flags["final"], []byte(a.values["value"])
	if a.flags["confirm"] {
		c.Epoch = s.model.epochToken
	} else if a.flags["confirm-other"] {
		c.Epoch = s.model.epochToken - 1
	}
	if as, ok := a.values["as"]; ok {
		c.Origin = &Origin{Owner: clientName, Identity: as}
	}
	for name, flag := range flagNames {
		if a.flags[name] {
			c.Flags |= flag
		}
	}
	for c.Op = OpAttach; c.Op.String() != op; c.Op++ {
		if c.Op > OpRemoveWaiter {
			return fmt.Errorf("unknown command %q", op)
		}
	}
	if c.Op == OpDetach {
		c.Key = nil
		s.detached[clientName] = true
	}
	return s.do(c)
}

// addRemoteEvent runs "there ...", which adds an event to the other node's state.
func (s *scenario) addRemoteEvent(kind string, a stepArgs) error {
	e := Event{Key: a.keyAt(1), Token: s.parseToken(a.values["token"]), Ticket: ticketOf(a.values["ticket"]), Lease: a.durations["lease"],
		Wait: a.durations["wait"], Slots: uint16(max(a.numbers["slots"], 1)), Origin: &Origin{Owner: "there"}}
	if n, ok := a.numbers["slot"]; ok {
		e.Slot = Slot(n + 1)
	}
	for name, flag := range flagNames {
		if a.flags[name] {
			e.Flags |= flag
		}
	}
	for e.Kind = EventEpoch; e.Kind.String() != kind; e.Kind++ {
		if e.Kind > EventOutcomes {
			return fmt.Errorf("unknown event %q", kind)
		}
	}
	s.remoteEvents = append(s.remoteEvents, e)
	return nil
}

var flagNames = map[string]Flags{"try": Try, "retry": Retry, "shared": Shared, "bound": Bound, "contended": Contended, "stay": Stay, "away": Unclaimed, "untold": TicketUnsent}

// parseToken returns the token with that name; t1 is the first one granted. A name that is not yet
// assigned maps to a token that holds nothing.
func (s *scenario) parseToken(name string) Token {
	n, _ := strconv.Atoi(strings.TrimPrefix(name, "t"))
	switch {
	case name == "":
		return 0
	case s.rawTokens:
		return Token(n)
	case n >= 1 && n <= len(s.tokens):
		return s.tokens[n-1]
	}
	return Token(1<<50 + n)
}

// ticketOf returns the ticket whose bytes spell name.
func ticketOf(name string) (t Ticket) {
	copy(t[:], name)
	return t
}

// stepArgs holds the words that follow a step's verb: by position, as name=value pairs parsed by
// type, and as flags.
type stepArgs struct {
	words     []string
	values    map[string]string
	numbers   map[string]uint64
	durations map[string]time.Duration
	flags     map[string]bool
}

func parseStepArgs(words []string) (stepArgs, error) {
	a := stepArgs{words: words, values: map[string]string{}, numbers: map[string]uint64{},
		durations: map[string]time.Duration{}, flags: map[string]bool{}}
	for _, w := range words {
		name, value, pair := strings.Cut(w, "=")
		if !pair {
			a.flags[w] = true
			continue
		}
		a.values[name] = value
		if n, err := strconv.ParseUint(value, 10, 64); err == nil {
			a.numbers[name] = n
		}
		if d, err := time.ParseDuration(value); err == nil {
			a.durations[name] = d
		} else if name == "lease" || name == "wait" || name == "grace" {
			return a, err
		}
	}
	return a, nil
}

// keyAt parses the i-th word as a key: "" is the empty key, and x*9 is nine x's.
func (a stepArgs) keyAt(i int) []byte {
	if i >= len(a.words) || strings.Contains(a.words[i], "=") {
		return nil
	}
	word, times, many := strings.Cut(a.words[i], "*")
	if n, err := strconv.Atoi(times); many && err == nil {
		return []byte(strings.Repeat(word, n))
	}
	if word == `""` {
		return []byte{}
	}
	return []byte(word)
}
