package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/testseed"
	"holdfast/wire"
)

var (
	lives    = flag.Int("lives", 1000, "how often TestKilledAgainAndAgain kills the server at the most")
	livesFor = flag.Duration("lives-for", 25*time.Second, "for how long it does")
)

// owned is a key that one client alone uses, and what it was answered about it.
type owned struct {
	key    string
	ticket [16]byte
	token  uint64  // of the grant that it was told of; 0: none stands
	asked  wire.Op // what it asked and got no answer to; 0: nothing
}

// TestKilledAgainAndAgain kills a server with a journal at random instants, and after every tenth time its journal
// ends in half a write. Whatever its clients were answered is so when it is back.
func TestKilledAgainAndAgain(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	vars := []string{"HOLDFAST_DATA_DIR=" + dir, "HOLDFAST_JOURNAL=always"}
	const clients, each = 4, 5
	var all [clients][each]owned
	for i := range all {
		for j := range all[i] {
			all[i][j].key = fmt.Sprintf("key-%d-%d", i, j)
		}
	}
	seen := map[uint64]bool{} // tokens
	var highest uint64
	rnd := testseed.Rand(t)
	life, torn, answers, start := 0, 0, 0, time.Now()
	for ; life < *lives && time.Since(start) < *livesFor; life++ {
		d := launch(t, vars...)
		d.awaitStart(t)
		var working sync.WaitGroup
		var parties [clients]party
		for i := range parties {
			parties[i] = party{addr: d.native, r: rand.New(rand.NewPCG(uint64(life), uint64(i))), first: highest}
			working.Go(func() { parties[i].work(all[i][:]) })
		}
		time.Sleep(time.Duration(rnd.Int64N(int64(40 * time.Millisecond))))
		d.signal(t, syscall.SIGKILL)
		working.Wait()
		d.exitCode(t)
		for _, p := range parties {
			if p.fault != nil {
				t.Fatalf("life %d: %v", life, p.fault)
			}
			for _, token := range p.tokens {
				if seen[token] {
					t.Fatalf("life %d: token %d was given twice", life, token)
				}
				seen[token], highest = true, max(highest, token)
			}
			answers += p.answers
		}
		if life%10 == 9 {
			tear(t, rnd, filepath.Join(dir, "journal"))
			torn++
		}
	}
	t.Logf("%d lives, %d with a torn tail, %d answers, %d tokens in %v", life, torn, answers, len(seen), time.Since(start).Round(time.Second))
	if life < 10 || answers < life {
		t.Errorf("%d lives with %d answers show nothing", life, answers)
	}
}

// tear leaves of the journal what a crash in the middle of a write would.
func tear(t *testing.T, rnd *rand.Rand, file string) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	half := b[len(b)-rnd.IntN(min(len(b), 200)):]
	if rnd.IntN(2) == 0 {
		half = make([]byte, rnd.IntN(5000)) // a file system may make room before it writes
	}
	if err := os.WriteFile(file, append(b, half...), 0o600); err != nil {
		t.Fatal(err)
	}
}

// party is a client during one life of the server.
type party struct {
	addr    string
	r       *rand.Rand
	first   uint64 // tokens are above it
	conn    net.Conn
	in      *bufio.Reader
	id      uint32
	tokens  []uint64 // of grants that are new
	answers int
	fault   error
}

// work first asks after every key, then takes, extends and releases them until the server is gone.
func (p *party) work(keys []owned) {
	var err error
	if p.conn, err = net.Dial("tcp", p.addr); err != nil {
		return
	}
	defer p.conn.Close()
	p.conn.SetDeadline(time.Now().Add(patience))
	p.in = bufio.NewReader(p.conn)
	if _, err = p.ask(wire.Request{Op: wire.OpHello, Version: wire.Version}); err != nil {
		return
	}
	for i := range keys {
		if err = p.recall(&keys[i]); err != nil {
			break
		}
	}
	for err == nil {
		err = p.step(&keys[p.r.IntN(len(keys))])
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		p.fault = err
	}
}

// recall checks that the server knows what it had answered before it was killed.
func (p *party) recall(k *owned) error {
	switch {
	case k.asked == wire.OpAcquire: // it may have been granted or not: the ticket finds out
		return p.acquire(k, wire.FlagRetry)
	case k.asked == wire.OpRelease: // the same
		return p.release(k, true)
	case k.token != 0:
		return p.extend(k)
	}
	return p.acquire(k, 0) // it was released, so it is free
}

func (p *party) step(k *owned) error {
	switch {
	case k.token == 0:
		return p.acquire(k, 0)
	case p.r.IntN(3) == 0:
		return p.extend(k)
	}
	return p.release(k, false)
}

func (p *party) acquire(k *owned, flag wire.Flags) error {
	if flag == 0 {
		for i := range k.ticket {
			k.ticket[i] = byte(1 + p.r.IntN(255))
		}
	}
	k.asked = wire.OpAcquire
	r, err := p.ask(wire.Request{Op: wire.OpAcquire, Key: []byte(k.key), Ticket: k.ticket, LeaseMS: 3_600_000, Flags: wire.FlagTry | flag})
	if err != nil {
		return err
	}
	if r.Status != wire.StatusGranted {
		return fmt.Errorf("%s is its own, and was refused: %c %s", k.key, r.Status, r.Message)
	}
	k.asked, k.token = 0, r.Token
	if flag == 0 && r.Token <= p.first {
		return fmt.Errorf("token %d after %d", r.Token, p.first)
	}
	if r.Token > p.first {
		p.tokens = append(p.tokens, r.Token)
	}
	return nil
}

func (p *party) extend(k *owned) error {
	r, err := p.ask(wire.Request{Op: wire.OpExtend, Key: []byte(k.key), Token: k.token, LeaseMS: 3_600_000})
	if err == nil && r.Status != wire.StatusExtended {
		return fmt.Errorf("%s was granted with token %d, and is lost: %c %s", k.key, k.token, r.Status, r.Message)
	}
	return err
}

func (p *party) release(k *owned, again bool) error {
	k.asked = wire.OpRelease
	r, err := p.ask(wire.Request{Op: wire.OpRelease, Key: []byte(k.key), Token: k.token})
	if err != nil {
		return err
	}
	if r.Status != wire.StatusReleased && !(again && r.Status == wire.StatusNone) {
		return fmt.Errorf("%s was granted with token %d, and is lost: %c %s", k.key, k.token, r.Status, r.Message)
	}
	k.asked, k.token = 0, 0
	return nil
}

// ask sends one request and reads its answer.
func (p *party) ask(r wire.Request) (wire.Reply, error) {
	p.id++
	r.ID = p.id
	if _, err := p.conn.Write(wire.AppendRequest(nil, &r)); err != nil {
		return wire.Reply{}, err
	}
	head, err := p.in.Peek(4)
	if err != nil {
		return wire.Reply{}, err
	}
	frame := make([]byte, 4+int(head[2])<<8+int(head[3]))
	if _, err := io.ReadFull(p.in, frame); err != nil {
		return wire.Reply{}, err
	}
	var reply wire.Reply
	_, err = reply.Decode(frame)
	p.answers++
	return reply, err
}

// standAll extends every lock: none is lost.
func standAll(t *testing.T, d *started, granted map[string]uint64) {
	t.Helper()
	c := dial(t, d.native, "")
	for key, token := range granted {
		if r := c.do(wire.Request{Op: wire.OpExtend, Key: []byte(key), Token: token, LeaseMS: 600_000}); r.Status != wire.StatusExtended {
			t.Errorf("%.20s with token %d is lost: %+v", key, token, r)
		}
	}
}

// A graceful stop keeps everything, with either kind of journal, and the locks of a time without one do not come back.
func TestJournalOverAStop(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	granted := map[string]uint64{}
	stopped := func(d *started) {
		t.Helper()
		d.signal(t, syscall.SIGTERM)
		if code := d.exitCode(t); code != exitOK {
			t.Errorf("exit code %d, log:\n%s", code, d.text())
		}
	}
	for _, kind := range []string{"interval", "always"} {
		d := startProcess(t, "HOLDFAST_DATA_DIR="+dir, "HOLDFAST_JOURNAL="+kind)
		standAll(t, d, granted)
		granted[kind] = dial(t, d.native, "").acquire(kind)
		stopped(d)
	}
	off := startProcess(t, "HOLDFAST_DATA_DIR="+dir)
	if !strings.Contains(off.text(), "HOLDFAST_JOURNAL is off: the locks of the previous run are not restored; its journal was renamed to journal.old") {
		t.Errorf("no warning in the log:\n%s", off.text())
	}
	dial(t, off.native, "").acquire("always")
	stopped(off)
	again := startProcess(t, "HOLDFAST_DATA_DIR="+dir, "HOLDFAST_JOURNAL=always")
	dial(t, again.native, "").acquire("always")
}

// What is damaged is not started with: only a person can decide to go on without it.
func TestDamagedJournalIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "journal"), []byte("a letter"), 0o600); err != nil {
		t.Fatal(err)
	}
	d := launch(t, "HOLDFAST_DATA_DIR="+dir, "HOLDFAST_JOURNAL=always")
	if code := d.exitCode(t); code != exitFailed || !strings.Contains(d.text(), "journal is damaged: it ends before its snapshot does; restore the file, or move it away") {
		t.Errorf("exit code %d, log:\n%s", code, d.text())
	}
}
