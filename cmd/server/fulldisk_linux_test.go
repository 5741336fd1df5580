package main

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// The token high-water mark can be stored on a full disk, even at startup. If storing it fails
// anyway, grants continue, the error is logged and the stored mark stays intact. A startup that
// cannot advance the mark fails with advice. Once space is free, tokens continue above all earlier
// ones.
func TestTokenMarkOnFullDisk(t *testing.T) {
	t.Parallel()
	disk := mountSmallDisk(t, "64k")
	dir := filepath.Join(disk, "data")
	vars := []string{"HOLDFAST_DATA_DIR=" + dir, "HOLDFAST_JOURNAL=off"} // a journal on a full disk would stop the grants
	var highest uint64
	acquire := func(d *testDaemon) {
		t.Helper()
		token := harness.Dial(t, d.nativeAddr, "").MustAcquire(fmt.Sprint("after-", highest), time.Minute)
		if token <= highest {
			t.Errorf("token %d is not above %d", token, highest)
		}
		highest = token
	}
	kill := func(d *testDaemon) {
		t.Helper()
		d.process.Signal(syscall.SIGKILL)
		d.waitForExit(t)
	}
	readMark := func() []byte {
		t.Helper()
		text, err := os.ReadFile(filepath.Join(dir, "token-mark"))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	kill(startProcess(t, vars...))
	d := startProcess(t, vars...)
	acquire(d)
	kill(d)

	broken, spare := filepath.Join(disk, "broken"), filepath.Join(dir, "token-mark.new")
	if err := os.Symlink("/dev/full", broken); err != nil {
		t.Fatal(err)
	}
	filler, before := fillDisk(t, disk), readMark()
	d = startProcess(t, vars...)
	if bytes.Equal(readMark(), before) {
		t.Errorf("a start on the full disk left the mark at %q", before)
	}
	acquire(d)

	if err := os.Rename(broken, spare); err != nil {
		t.Fatal(err)
	}
	line := d.awaitLog(t, "the token mark cannot be stored: grants continue, but a restart with the clock set back could repeat tokens")
	if !strings.Contains(line["err"].(string), "no space left on device") {
		t.Errorf("logged %v", line)
	}
	if status, body := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key=other"); status != http.StatusOK {
		t.Errorf("HTTP responded with %d %s", status, body)
	}
	acquire(d)
	kill(d)

	before = readMark()
	refused := launchProcess(t, vars...)
	if code := refused.waitForExit(t); code != exitFailed || !strings.Contains(refused.log.Text(), "HOLDFAST_DATA_DIR: store token mark") ||
		!strings.Contains(refused.log.Text(), "no space left on device; free space on the disk of "+dir+" and start again") {
		t.Errorf("a start that can't store the mark: exit code %d, log:\n%s", code, refused.log.Text())
	}
	if now := readMark(); !bytes.Equal(now, before) {
		t.Errorf("the mark became %q, it was %q", now, before)
	}

	for _, name := range []string{filler, spare} {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	acquire(startProcess(t, vars...))
}

// mountSmallDisk mounts a tmpfs of the given size and returns its path.
func mountSmallDisk(t *testing.T, size string) string {
	t.Helper()
	harness.NeedRoot(t, "mounting a small file system")
	disk := t.TempDir()
	if err := syscall.Mount("none", disk, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("mounting a small file system: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(disk, syscall.MNT_DETACH) })
	return disk
}

// fillDisk fills the disk with one file and returns that file's path.
func fillDisk(t *testing.T, disk string) string {
	t.Helper()
	filler := filepath.Join(disk, "filler")
	if err := os.WriteFile(filler, make([]byte, 4<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	return filler
}

func extension(key string, token uint64) wire.Request {
	return wire.Request{Op: wire.OpExtend, Key: []byte(key), Token: token, LeaseMS: 600_000}
}

// awaitGrant tries a key until the node has noticed that there is room, and returns the token.
func awaitGrant(t *testing.T, d *testDaemon, key string) (token uint64) {
	t.Helper()
	c := harness.Dial(t, d.nativeAddr, "")
	harness.Poll(t, "a grant of "+key, func() bool {
		r := c.Do(harness.Try(key, time.Hour))
		token = r.Token
		return r.Status == wire.StatusGranted
	})
	return token
}

// With HOLDFAST_JOURNAL=always and a full disk, the node refuses requests and says why, loses no
// lock, and resumes when space is free.
func TestFullDiskWithJournalAlways(t *testing.T) {
	t.Parallel()
	disk := mountSmallDisk(t, "256k")
	vars := []string{"HOLDFAST_DATA_DIR=" + filepath.Join(disk, "data"), "HOLDFAST_JOURNAL=always"}
	d := startProcess(t, vars...)
	c, key := harness.Dial(t, d.nativeAddr, ""), strings.Repeat("x", 500)
	granted := map[string]uint64{key: c.MustAcquire(key, time.Minute)}
	filler := fillDisk(t, disk)

	// A few extensions may fit into the journal's last page.
	for i := 0; ; i++ {
		r := c.Do(extension(key, granted[key]))
		if r.Status == wire.StatusMoved || r.Op == wire.OpMoved {
			break
		}
		if r.Status != wire.StatusExtended || i > 100 {
			t.Fatalf("extension %d got the response %+v", i, r)
		}
	}
	d.awaitLog(t, "the journal cannot be written: switching over, or refusing requests until it can")
	if status, body := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key=other"); status != http.StatusServiceUnavailable || !strings.Contains(body, "no space left on device") {
		t.Errorf("HTTP responded with %d %s", status, body)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	d.awaitLog(t, "the journal can be written again")
	assertAllHeld(t, d, granted)
	granted["after"] = awaitGrant(t, d, "after")
	d.process.Signal(syscall.SIGKILL)
	d.waitForExit(t)
	assertAllHeld(t, startProcess(t, vars...), granted)
}

// With HOLDFAST_JOURNAL=interval and a full disk, the node keeps extending and logs what a crash
// would lose. Once space is free, the journal has the full state again.
func TestFullDiskWithJournalInterval(t *testing.T) {
	t.Parallel()
	disk := mountSmallDisk(t, "256k")
	vars := []string{"HOLDFAST_DATA_DIR=" + filepath.Join(disk, "data"), "HOLDFAST_JOURNAL=interval"}
	d := startProcess(t, vars...)
	c, key, released := harness.Dial(t, d.nativeAddr, ""), strings.Repeat("x", 500), []byte("released")
	granted := map[string]uint64{key: c.MustAcquire(key, time.Minute)}
	releasedToken := c.MustAcquire(string(released), time.Hour)
	filler := fillDisk(t, disk)
	for i := range 50 {
		if r := c.Do(extension(key, granted[key])); r.Status != wire.StatusExtended {
			t.Fatalf("extension %d got the response %+v", i, r)
		}
	}
	d.awaitLog(t, "the journal cannot be written: still serving, but a restart would restore the state from before this error")
	if r := c.Do(wire.Request{Op: wire.OpRelease, Key: released, Token: releasedToken}); r.Status != wire.StatusReleased {
		t.Fatalf("a release got the response %+v", r)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	d.awaitLog(t, "the journal can be written again")
	d.process.Signal(syscall.SIGKILL)
	d.waitForExit(t)
	d = startProcess(t, vars...)
	assertAllHeld(t, d, granted)
	harness.Dial(t, d.nativeAddr, "").MustAcquire(string(released), time.Minute)
}

// A peak ends at a limit, at which the node still extends, restarts and releases.
func TestPeakOfLocksLeavesRoomOnTheDisk(t *testing.T) {
	t.Parallel()
	vars := []string{"HOLDFAST_DATA_DIR=" + filepath.Join(mountSmallDisk(t, "256k"), "data")}
	d := startProcess(t, vars...)
	c, granted := harness.Dial(t, d.nativeAddr, ""), map[string]uint64{}
	for {
		key := fmt.Sprintf("%01000d", len(granted))
		r := c.Do(harness.Try(key, time.Hour))
		if r.Status == wire.StatusGranted {
			granted[key] = r.Token
			continue
		}
		if r.Code != wire.CodeLimit || len(granted) < 64 {
			t.Fatalf("after %d KB of locks, an acquire got %+v", len(granted), r)
		}
		break
	}
	if status, body := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key=other"); status != http.StatusTooManyRequests || !strings.Contains(body, `"limit":"disk"`) {
		t.Errorf("HTTP responded with %d %s", status, body)
	}
	for range 3 {
		for key, token := range granted {
			if r := c.Do(extension(key, token)); r.Status != wire.StatusExtended {
				t.Fatalf("an extension got %+v", r)
			}
		}
	}
	d.process.Kill()
	d = startProcess(t, vars...)
	c = harness.Dial(t, d.nativeAddr, "")
	for key, token := range granted {
		if r := c.Do(wire.Request{Op: wire.OpRelease, Key: []byte(key), Token: token}); r.Status != wire.StatusReleased {
			t.Fatalf("a release got %+v", r)
		}
	}
	c.MustAcquire("after", time.Minute)
}

// The journal of a node with few locks is compacted before it has filled the disk.
func TestJournalFitsASmallDisk(t *testing.T) {
	t.Parallel()
	vars := []string{"HOLDFAST_DATA_DIR=" + filepath.Join(mountSmallDisk(t, "512k"), "data")}
	d := startProcess(t, vars...)
	c := harness.Dial(t, d.nativeAddr, "")
	granted := map[string]uint64{"kept": c.MustAcquire("kept", time.Hour)}
	key := strings.Repeat("x", 1000)
	for range 1500 {
		c.Do(wire.Request{Op: wire.OpRelease, Key: []byte(key), Token: c.MustAcquire(key, time.Hour)})
	}
	d.process.Kill()
	assertAllHeld(t, startProcess(t, vars...), granted)
}
