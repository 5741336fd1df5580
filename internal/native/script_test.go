package native

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/node"
	"holdfast/wire"
)

// A script is a series of blocks separated by empty lines. A block has commands, a line "----", and
// what the clients read afterward. A command starts with a verb and the client's name: see
// scriptRunner.runCommand. Tokens are called t1, t2, ... in order of appearance.
//
// Scripts run under synctest, over pipes. Those that contain "also over TCP" run over real sockets
// too, and must give the same output.

func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			withFakeClock(t, func(t *testing.T) { runScript(t, file, string(text), inMemory) })
			if !*rewrite && strings.Contains(string(text), "also over TCP") {
				t.Run("tcp", func(t *testing.T) { runScript(t, file, string(text), loopback) })
			}
		})
	}
}

func runScript(t *testing.T, file, text string, transport network) {
	sr := &scriptRunner{
		fixture: startFixture(t, transport, scriptConfig),
		clients: map[string]*client{}, tokenNames: map[uint64]string{}, closeReported: map[string]bool{},
	}
	var got strings.Builder
	blocks := strings.SplitSeq(strings.TrimSpace(text), "\n\n")
	for block := range blocks {
		commands, _, found := strings.Cut(block+"\n", "----\n")
		if !found { // a block that is only a comment
			got.WriteString(block + "\n\n")
			continue
		}
		got.WriteString(commands + "----\n")
		for line := range strings.Lines(commands) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
				sr.waitUntilIdle(sr.runCommand(line))
			}
		}
		got.WriteString(sr.collectOutput() + "\n")
	}
	result := strings.TrimSpace(got.String()) + "\n"
	if *rewrite && transport == inMemory {
		if err := os.WriteFile(file, []byte(result), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if result != text {
		t.Errorf("%s:\n%s", file, firstDifference(result, text))
	}
}

func firstDifference(got, want string) string {
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range g {
		if i >= len(w) || g[i] != w[i] {
			return fmt.Sprintf("line %d:\n got: %s\nwant: %s\n\nall of it:\n%s", i+1, g[i], strings.Join(w[min(i, len(w)):min(i+1, len(w))], ""), got)
		}
	}
	return "got less than wanted:\n" + got
}

func scriptConfig(n *node.Config, c *Config) {
	n.Table.MaxPending = 3
	n.Table.MaxKeys = 20
	n.Table.MaxWaitersPerKey = 6
	c.MaxPending = 3
	c.HTTPHint = "http://127.0.0.1:7621"
	var tokens []auth.Token
	for _, name := range []string{"", "me", "other"} {
		tokens = append(tokens, auth.Token{Name: name, Hash: auth.HashOf([]byte(name)), Scope: auth.Operate})
	}
	c.Auth = auth.NewGuard(tokens)
}

type scriptRunner struct {
	*fixture
	clients       map[string]*client
	tokenNames    map[uint64]string
	closeReported map[string]bool // clients whose "closed" line was printed
}

// commandArgs holds the words of a script command: positional, and name=value.
type commandArgs struct {
	t          testing.TB
	positional []string
	named      map[string]string
}

func parseCommand(t testing.TB, line string) commandArgs {
	a := commandArgs{t: t, named: map[string]string{}}
	for w := range strings.FieldsSeq(line) {
		if name, value, ok := strings.Cut(w, "="); ok {
			if s, err := strconv.Unquote(`"` + strings.Trim(value, `"`) + `"`); err == nil {
				value = s
			}
			a.named[name] = value
		} else {
			a.positional = append(a.positional, w)
		}
	}
	return a
}

func (a commandArgs) number(name string) uint64 {
	v, ok := a.named[name]
	if !ok {
		return 0
	}
	n, err := strconv.ParseUint(v, 0, 64)
	if err != nil {
		a.t.Fatalf("%s=%s: %v", name, v, err)
	}
	return n
}

func (a commandArgs) millis(name string) uint32 {
	v, ok := a.named[name]
	if !ok {
		return 0
	}
	d, err := time.ParseDuration(v)
	if err != nil {
		a.t.Fatalf("%s=%s: %v", name, v, err)
	}
	return uint32(d.Milliseconds())
}

func (sr *scriptRunner) tokenByName(name string) uint64 {
	for token, n := range sr.tokenNames {
		if n == name {
			return token
		}
	}
	n, err := strconv.ParseUint(name, 0, 64)
	if err != nil {
		sr.t.Fatalf("no token %q", name)
	}
	return n
}

// waitUntilIdle waits until the server has handled everything that c has sent.
func (sr *scriptRunner) waitUntilIdle(c *client) {
	if sr.fakeClock {
		synctest.Wait()
	} else if c != nil {
		c.sync()
	}
}

// runCommand runs one script command. It returns the client that sent something or closed, or nil.
func (sr *scriptRunner) runCommand(line string) *client {
	a := parseCommand(sr.t, line)
	verb := a.positional[0]
	switch verb {
	case "wait":
		d, err := time.ParseDuration(a.positional[1])
		if err != nil || !sr.fakeClock {
			sr.t.Fatal("wait", err)
		}
		time.Sleep(d)
		return nil
	case "stop":
		go sr.srv.Shutdown(sr.t.Context())
		return nil
	}
	name := a.positional[1]
	if verb == "open" {
		sr.clients[name] = sr.connect(name)
		return nil
	}
	c := sr.clients[name]
	switch verb {
	case "close":
		c.close()
	case "bytes": // hex, or a quoted string
		c.sendBytes(parseBytesArg(sr.t, line))
	case "frames": // several requests in one packet: frames a acquire ... ; release ...
		var b []byte
		for one := range strings.SplitSeq(strings.SplitN(line, " ", 3)[2], ";") {
			verb, rest, _ := strings.Cut(strings.TrimSpace(one), " ")
			r := sr.buildRequest(parseCommand(sr.t, verb+" "+name+" "+rest))
			b = wire.AppendRequest(b, &r)
		}
		c.sendBytes(b)
	default:
		c.send(sr.buildRequest(a))
	}
	return c
}

func parseBytesArg(t testing.TB, line string) []byte {
	_, rest, _ := strings.Cut(line, " ")
	_, rest, _ = strings.Cut(rest, " ")
	if s, err := strconv.Unquote(rest); err == nil {
		return []byte(s)
	}
	b, err := hex.DecodeString(strings.ReplaceAll(rest, " ", ""))
	if err != nil {
		t.Fatal(line, err)
	}
	return b
}

// buildRequest returns the request for a command, whose words are the verb, the client and an
// optional key.
func (sr *scriptRunner) buildRequest(a commandArgs) wire.Request {
	r := wire.Request{ID: uint32(a.number("id")), LeaseMS: a.millis("lease")}
	if len(a.positional) > 2 {
		r.Key = []byte(a.positional[2])
	}
	if s, ok := a.named["key"]; ok {
		r.Key = []byte(s)
	}
	switch a.positional[0] {
	case "hello":
		r.Op, r.Version = wire.OpHello, wire.Version
		r.Owner, r.Auth = []byte(a.named["owner"]), []byte(a.named["auth"])
		if a.named["version"] != "" {
			r.Version = uint16(a.number("version"))
		}
	case "acquire":
		r.Op, r.WaitMS, r.Slots = wire.OpAcquire, a.millis("wait"), uint16(a.number("slots"))
		copy(r.Ticket[:], a.named["ticket"])
		for _, word := range a.positional {
			r.Flags |= map[string]wire.Flags{
				"TRY": wire.FlagTry, "RETRY": wire.FlagRetry, "SHARED": wire.FlagShared,
				"BOUND": wire.FlagBound, "CONTENDED": wire.FlagContended, "RESIZE": wire.FlagResize,
			}[word]
		}
		if _, ok := a.named["weight"]; ok {
			r.Flags, r.Weight = r.Flags|wire.FlagWeight, uint16(a.number("weight"))
		}
		if value, ok := a.named["value"]; ok {
			r.Flags, r.Value = r.Flags|wire.FlagValue, []byte(value)
		}
		if len(r.Key) > 0 && r.Key[0] >= 'A' && r.Key[0] <= 'Z' {
			r.Key = nil // the third word is a flag, not a key
		}
	case "release":
		r.Op, r.Token = wire.OpRelease, sr.tokenByName(a.named["token"])
	case "extend":
		r.Op, r.Token = wire.OpExtend, sr.tokenByName(a.named["token"])
	case "cancel":
		r.Op, r.Target = wire.OpCancel, uint32(a.number("target"))
	case "holders":
		r.Op, r.After, r.WaitMS = wire.OpHolders, uint64(a.number("after")), a.millis("wait")
	case "ping":
		r.Op = wire.OpPing
	default:
		sr.t.Fatalf("no command %q", a.positional[0])
	}
	if f := a.number("flags"); f != 0 {
		r.Flags = wire.Flags(f)
	}
	return r
}

// collectOutput prints what each client has read since the last call, sorted by client name.
func (sr *scriptRunner) collectOutput() string {
	for _, c := range sr.clients {
		sr.waitUntilIdle(c)
	}
	var out strings.Builder
	for _, name := range sr.clientNames() {
		c := sr.clients[name]
		for _, r := range c.takeReplies() {
			out.WriteString(name + ": " + sr.formatReply(&r) + "\n")
		}
		c.mu.Lock()
		if len(c.nonFrameBytes) > 0 {
			fmt.Fprintf(&out, "%s: bytes %q\n", name, c.nonFrameBytes)
			c.nonFrameBytes = nil
		}
		if c.closed && !sr.closeReported[name] {
			sr.closeReported[name] = true
			out.WriteString(name + ": closed\n")
		}
		c.mu.Unlock()
	}
	return out.String()
}

func (sr *scriptRunner) clientNames() []string {
	var names []string
	for name := range sr.clients {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// formatReply prints a reply with its token's name. On a real clock it rounds the remaining lease
// up to a second, to match the output under synctest.
func (sr *scriptRunner) formatReply(r *wire.Reply) string {
	text := r.String()
	if r.Token != 0 {
		name := sr.tokenNames[r.Token]
		if name == "" {
			name = fmt.Sprintf("t%d", len(sr.tokenNames)+1)
			sr.tokenNames[r.Token] = name
		}
		text = strings.Replace(text, fmt.Sprintf("token=%d", r.Token), "token="+name, 1)
	}
	for h, rest, ok := wire.NextHolder(r.Holders); ok; h, rest, ok = wire.NextHolder(rest) {
		text += fmt.Sprintf("\n  token=%s owner=%q value=%q slot=%d,%t", sr.tokenNames[h.Token], h.Owner, h.Value, h.Slot, h.HasSlot)
	}
	if r.Cursor > 1 { // it depends on the tokens
		text = strings.Replace(text, fmt.Sprint(r.Cursor), "…", 1)
	}
	if !sr.fakeClock && r.LeaseMS != 0 {
		text = strings.Replace(text, fmt.Sprintf("lease=%dms", r.LeaseMS), fmt.Sprintf("lease=%dms", (r.LeaseMS+999)/1000*1000), 1)
	}
	return text
}
