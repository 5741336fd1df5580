package main

import (
	"bufio"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/internal/test/testseed"
	"holdfast/wire"
)

var (
	maxServerRuns    = flag.Int("lives", 1000, "how often TestKilledAgainAndAgain kills the server at the most")
	killTestDuration = flag.Duration("lives-for", 25*time.Second, "for how long it does")
)

// keyState is what a client knows about a key that no other client uses.
type keyState struct {
	key       string
	ticket    [16]byte
	token     uint64  // of the last confirmed grant; 0 if the key is not held
	pendingOp wire.Op // the request that got no response; 0 if none
}

// TestKilledAgainAndAgain repeatedly kills a journaling server at random moments, and appends a
// torn write to the journal after every tenth kill. Every response that a client received must
// still be true after the restart.
func TestKilledAgainAndAgain(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	dir := filepath.Join(t.TempDir(), "data")
	vars := []string{"HOLDFAST_DATA_DIR=" + dir, "HOLDFAST_JOURNAL=always"}
	const clients, keysPerClient = 4, 5
	var all [clients][keysPerClient]keyState
	for i := range all {
		for j := range all[i] {
			all[i][j].key = fmt.Sprintf("key-%d-%d", i, j)
		}
	}
	seen := map[uint64]bool{} // all fencing tokens granted so far
	var highest uint64
	rnd := testseed.Rand(t)
	runs, torn, responses, start := 0, 0, 0, time.Now()
	tooFew := func() bool { return runs < 10 || responses < runs }
	for ; runs < *maxServerRuns && (time.Since(start) < *killTestDuration || tooFew()); runs++ {
		d := startProcess(t, vars...)
		var working sync.WaitGroup
		var workers [clients]crashClient
		for i := range workers {
			workers[i] = crashClient{addr: d.nativeAddr, rng: rand.New(rand.NewPCG(uint64(runs), uint64(i))), tokenFloor: highest}
			working.Go(func() { workers[i].run(all[i][:]) })
		}
		time.Sleep(time.Duration(rnd.Int64N(int64(40 * time.Millisecond))))
		d.process.Signal(syscall.SIGKILL)
		working.Wait()
		d.waitForExit(t)
		for _, p := range workers {
			if p.err != nil {
				t.Fatalf("run %d: %v", runs, p.err)
			}
			for _, token := range p.newTokens {
				if seen[token] {
					t.Fatalf("run %d: token %d was granted twice", runs, token)
				}
				seen[token], highest = true, max(highest, token)
			}
			responses += p.responseCount
		}
		if runs%10 == 9 {
			appendTornWrite(t, rnd, filepath.Join(dir, "journal"))
			torn++
		}
	}
	t.Logf("%d runs, %d with a torn write, %d responses, %d tokens in %v", runs, torn, responses, len(seen), time.Since(start).Round(time.Second))
	if tooFew() {
		t.Errorf("only %d runs with %d responses: too few to test anything", runs, responses)
	}
}

// appendTornWrite appends to the journal what a crash in the middle of a write could leave.
func appendTornWrite(t *testing.T, rnd *rand.Rand, file string) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	const lostBytes = 64 // they keep the write off a last record that ends with zeros
	end := min(len(bytes.TrimRight(b, "\x00"))+lostBytes, len(b))
	half := b[end-rnd.IntN(min(end, 200)) : end]
	if rnd.IntN(2) == 0 {
		half = make([]byte, rnd.IntN(5000)) // a file system may extend the file before it writes the data
	}
	if err := os.WriteFile(file, slices.Concat(b[:end], half, b[min(end+len(half), len(b)):]), 0o600); err != nil {
		t.Fatal(err)
	}
}

// crashClient is a client for one run of the server, from its startup until it is killed.
type crashClient struct {
	addr          string
	rng           *rand.Rand
	tokenFloor    uint64 // new tokens must be above this
	conn          net.Conn
	reader        *bufio.Reader
	lastID        uint32
	newTokens     []uint64 // tokens of the grants made in this run
	responseCount int
	err           error
}

// run verifies every key, then acquires, extends and releases random keys until the server is
// killed.
func (c *crashClient) run(keys []keyState) {
	var err error
	if c.conn, err = net.Dial("tcp", c.addr); err != nil {
		return
	}
	defer c.conn.Close()
	c.conn.SetDeadline(time.Now().Add(harness.Timeout))
	c.reader = harness.NewReader(c.conn)
	if _, err = c.roundTrip(wire.Request{Op: wire.OpHello, Version: wire.Version}); err != nil {
		return
	}
	for i := range keys {
		if err = c.verifyAfterRestart(&keys[i]); err != nil {
			break
		}
	}
	for err == nil {
		err = c.doRandomOp(&keys[c.rng.IntN(len(keys))])
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		c.err = err
	}
}

// verifyAfterRestart checks that the server's state for k matches its responses from before it was
// killed.
func (c *crashClient) verifyAfterRestart(k *keyState) error {
	switch {
	case k.pendingOp == wire.OpAcquire: // it may have been granted: retry with the same ticket
		return c.acquire(k, wire.FlagRetry)
	case k.pendingOp == wire.OpRelease: // it may have been released already
		return c.release(k, true)
	case k.token != 0:
		return c.extend(k)
	}
	return c.acquire(k, 0) // the key was released, so it must be free
}

func (c *crashClient) doRandomOp(k *keyState) error {
	switch {
	case k.token == 0:
		return c.acquire(k, 0)
	case c.rng.IntN(3) == 0:
		return c.extend(k)
	}
	return c.release(k, false)
}

func (c *crashClient) acquire(k *keyState, flag wire.Flags) error {
	if flag == 0 {
		for i := range k.ticket {
			k.ticket[i] = byte(1 + c.rng.IntN(255))
		}
	}
	k.pendingOp = wire.OpAcquire
	r, err := c.roundTrip(wire.Request{Op: wire.OpAcquire, Key: []byte(k.key), Ticket: k.ticket, LeaseMS: 3_600_000, Flags: wire.FlagTry | flag})
	if err != nil {
		return err
	}
	if r.Status != wire.StatusGranted {
		return fmt.Errorf("%s is its own, and was refused: %c %s", k.key, r.Status, r.Message)
	}
	k.pendingOp, k.token = 0, r.Token
	if flag == 0 && r.Token <= c.tokenFloor {
		return fmt.Errorf("token %d after %d", r.Token, c.tokenFloor)
	}
	if r.Token > c.tokenFloor {
		c.newTokens = append(c.newTokens, r.Token)
	}
	return nil
}

func (c *crashClient) extend(k *keyState) error {
	r, err := c.roundTrip(wire.Request{Op: wire.OpExtend, Key: []byte(k.key), Token: k.token, LeaseMS: 3_600_000})
	if err == nil && r.Status != wire.StatusExtended {
		return fmt.Errorf("%s was granted with token %d, and is lost: %c %s", k.key, k.token, r.Status, r.Message)
	}
	return err
}

func (c *crashClient) release(k *keyState, isRetry bool) error {
	k.pendingOp = wire.OpRelease
	r, err := c.roundTrip(wire.Request{Op: wire.OpRelease, Key: []byte(k.key), Token: k.token})
	if err != nil {
		return err
	}
	if r.Status != wire.StatusReleased && !(isRetry && r.Status == wire.StatusNone) {
		return fmt.Errorf("%s was granted with token %d, and is lost: %c %s", k.key, k.token, r.Status, r.Message)
	}
	k.pendingOp, k.token = 0, 0
	return nil
}

// roundTrip sends one request and reads its response.
func (c *crashClient) roundTrip(r wire.Request) (wire.Reply, error) {
	c.lastID++
	r.ID = c.lastID
	if _, err := c.conn.Write(wire.AppendRequest(nil, &r)); err != nil {
		return wire.Reply{}, err
	}
	reply, err := harness.ReadReply(c.reader)
	if err == nil {
		c.responseCount++
	}
	return reply, err
}

// assertAllHeld extends every lock in granted, to check that none was lost.
func assertAllHeld(t *testing.T, d *testDaemon, granted map[string]uint64) {
	t.Helper()
	c := harness.Dial(t, d.nativeAddr, "")
	for key, token := range granted {
		if r := c.Do(wire.Request{Op: wire.OpExtend, Key: []byte(key), Token: token, LeaseMS: 600_000}); r.Status != wire.StatusExtended {
			t.Errorf("%.20s with token %d is lost: %+v", key, token, r)
		}
	}
}

// A graceful shutdown preserves all locks in both journal modes. After a run with the journal off,
// older locks are not restored.
func TestJournalSurvivesGracefulShutdown(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	granted := map[string]uint64{}
	stopped := func(d *testDaemon) {
		t.Helper()
		d.process.Signal(syscall.SIGTERM)
		if code := d.waitForExit(t); code != exitOK {
			t.Errorf("exit code %d, log:\n%s", code, d.log.Text())
		}
	}
	for _, kind := range []string{"interval", "always"} {
		d := startProcess(t, "HOLDFAST_DATA_DIR="+dir, "HOLDFAST_JOURNAL="+kind)
		assertAllHeld(t, d, granted)
		granted[kind] = harness.Dial(t, d.nativeAddr, "").MustAcquire(kind, time.Minute)
		stopped(d)
	}
	off := startProcess(t, "HOLDFAST_DATA_DIR="+dir, "HOLDFAST_JOURNAL=off")
	if !strings.Contains(off.log.Text(), "HOLDFAST_JOURNAL is off: the locks of the previous run are not restored; its journal was renamed to journal.old") {
		t.Errorf("no warning in the log:\n%s", off.log.Text())
	}
	harness.Dial(t, off.nativeAddr, "").MustAcquire("always", time.Minute)
	stopped(off)
	again := startProcess(t, "HOLDFAST_DATA_DIR="+dir, "HOLDFAST_JOURNAL=always")
	harness.Dial(t, again.nativeAddr, "").MustAcquire("always", time.Minute)
}

// The server refuses to start with a damaged journal: only an operator can decide to discard it.
func TestDamagedJournalIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "journal"), []byte("a letter"), 0o600); err != nil {
		t.Fatal(err)
	}
	d := launchProcess(t, "HOLDFAST_DATA_DIR="+dir, "HOLDFAST_JOURNAL=always")
	if code := d.waitForExit(t); code != exitFailed || !strings.Contains(d.log.Text(), "journal is damaged: it ends before its snapshot does; move it away") {
		t.Errorf("exit code %d, log:\n%s", code, d.log.Text())
	}
}
