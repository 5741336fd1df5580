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

// With HOLDFAST_JOURNAL=always and a full disk, the node refuses requests and says why, loses no
// lock, and resumes when space is free.
func TestFullDiskWithJournalAlways(t *testing.T) {
	t.Parallel()
	disk := mountSmallDisk(t, "256k")
	vars := []string{"HOLDFAST_DATA_DIR=" + filepath.Join(disk, "data"), "HOLDFAST_JOURNAL=always"}
	d := startProcess(t, vars...)
	before := harness.Dial(t, d.nativeAddr, "").MustAcquire("before", time.Minute)
	filler := fillDisk(t, disk)

	// A few more grants may fit into the journal's last page.
	granted := map[string]uint64{"before": before}
	c := harness.Dial(t, d.nativeAddr, "")
	for i := 0; ; i++ {
		key := fmt.Sprintf("%d-%s", i, strings.Repeat("x", 500))
		r := c.Do(wire.Request{Op: wire.OpAcquire, Key: []byte(key), LeaseMS: 600_000, Flags: wire.FlagTry})
		if r.Status == wire.StatusMoved || r.Op == wire.OpMoved {
			break
		}
		if r.Status != wire.StatusGranted || i > 100 {
			t.Fatalf("acquire %d got the response %+v", i, r)
		}
		granted[key] = r.Token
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
	granted["after"] = harness.Dial(t, d.nativeAddr, "").MustAcquire("after", time.Minute)
	d.process.Signal(syscall.SIGKILL)
	d.waitForExit(t)
	assertAllHeld(t, startProcess(t, vars...), granted)
}

// With HOLDFAST_JOURNAL=interval and a full disk, the node keeps serving and logs what a crash
// would lose. Once space is free, the journal has the full state again.
func TestFullDiskWithJournalInterval(t *testing.T) {
	t.Parallel()
	disk := mountSmallDisk(t, "256k")
	vars := []string{"HOLDFAST_DATA_DIR=" + filepath.Join(disk, "data"), "HOLDFAST_JOURNAL=interval"}
	d := startProcess(t, vars...)
	filler := fillDisk(t, disk)
	c, granted := harness.Dial(t, d.nativeAddr, ""), map[string]uint64{}
	for i := range 50 {
		key := fmt.Sprintf("%d-%s", i, strings.Repeat("x", 500))
		granted[key] = c.MustAcquire(key, time.Minute)
	}
	d.awaitLog(t, "the journal cannot be written: still serving, but a restart would restore the state from before this error")
	granted["during"] = c.MustAcquire("during", time.Minute)
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	d.awaitLog(t, "the journal can be written again")
	d.process.Signal(syscall.SIGKILL)
	d.waitForExit(t)
	assertAllHeld(t, startProcess(t, vars...), granted)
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
