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

	"holdfast/wire"
)

// C-63: the disk that holds the mark is full. The mark has room still, also at a start. Where it can't be stored all the
// same grants go on and the log says so, and the mark on disk stays whole; a start that can't move it ahead is refused, and
// says what to do; and with room again tokens go on above all before.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, "64k")
	dir := filepath.Join(disk, "data")
	vars := []string{"HOLDFAST_DATA_DIR=" + dir}
	var highest uint64
	acquire := func(d *started) {
		t.Helper()
		token := dial(t, d.native, "").acquire(fmt.Sprint("after-", highest))
		if token <= highest {
			t.Errorf("token %d is not above %d", token, highest)
		}
		highest = token
	}
	kill := func(d *started) {
		t.Helper()
		d.signal(t, syscall.SIGKILL)
		d.exitCode(t)
	}
	kept := func() []byte {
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
	filler, before := fillUp(t, disk), kept()
	d = startProcess(t, vars...)
	if bytes.Equal(kept(), before) {
		t.Errorf("a start on the full disk left the mark at %q", before)
	}
	acquire(d)

	if err := os.Rename(broken, spare); err != nil {
		t.Fatal(err)
	}
	line := d.await(t, "the token mark cannot be stored: grants continue, but a restart with the clock set back could repeat tokens")
	if !strings.Contains(line["err"].(string), "no space left on device") {
		t.Errorf("logged %v", line)
	}
	if status, body := ask(t, "POST", "http://"+d.http+"/v1/acquire?key=other"); status != http.StatusOK {
		t.Errorf("HTTP answered %d %s", status, body)
	}
	acquire(d)
	kill(d)

	before = kept()
	refused := launch(t, vars...)
	if code := refused.exitCode(t); code != exitFailed || !strings.Contains(refused.text(), "HOLDFAST_DATA_DIR: store token mark") ||
		!strings.Contains(refused.text(), "no space left on device; free space on the disk of "+dir+" and start again") {
		t.Errorf("a start that can't store the mark: exit code %d, log:\n%s", code, refused.text())
	}
	if now := kept(); !bytes.Equal(now, before) {
		t.Errorf("the mark became %q, it was %q", now, before)
	}

	for _, name := range []string{filler, spare} {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	acquire(startProcess(t, vars...))
}

// smallDisk mounts one of that size.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a small file system needs root")
	}
	disk := t.TempDir()
	if err := syscall.Mount("none", disk, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("mounting a small file system: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(disk, syscall.MNT_DETACH) })
	return disk
}

// fillUp leaves no room on a disk until the file that it names is removed.
func fillUp(t *testing.T, disk string) string {
	t.Helper()
	filler := filepath.Join(disk, "filler")
	if err := os.WriteFile(filler, make([]byte, 4<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	return filler
}

// The disk is full, and answers wait for it: the node says why it does not serve, loses nothing, and goes on when there
// is room.
func TestFullDiskUnderAlways(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, "256k")
	vars := []string{"HOLDFAST_DATA_DIR=" + filepath.Join(disk, "data"), "HOLDFAST_JOURNAL=always"}
	d := startProcess(t, vars...)
	before := dial(t, d.native, "").acquire("before")
	filler := fillUp(t, disk)

	// A few more may fit into the file's last page.
	granted := map[string]uint64{"before": before}
	c := dial(t, d.native, "")
	for i := 0; ; i++ {
		key := fmt.Sprintf("%d-%s", i, strings.Repeat("x", 500))
		r := c.do(wire.Request{Op: wire.OpAcquire, Key: []byte(key), LeaseMS: 600_000, Flags: wire.FlagTry})
		if r.Status == wire.StatusMoved || r.Op == wire.OpMoved {
			break
		}
		if r.Status != wire.StatusGranted || i > 100 {
			t.Fatalf("acquire %d was answered %+v", i, r)
		}
		granted[key] = r.Token
	}
	d.await(t, "the journal cannot be written: switching over, or refusing requests until it can")
	if status, body := ask(t, "POST", "http://"+d.http+"/v1/acquire?key=other"); status != http.StatusServiceUnavailable || !strings.Contains(body, "no space left on device") {
		t.Errorf("HTTP answered %d %s", status, body)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	d.await(t, "the journal can be written again")
	standAll(t, d, granted)
	granted["after"] = dial(t, d.native, "").acquire("after")
	d.signal(t, syscall.SIGKILL)
	d.exitCode(t)
	standAll(t, startProcess(t, vars...), granted)
}

// The disk is full, and answers do not wait for it: they go on, the log says what a crash would lose, and once there is
// room everything is in the journal again.
func TestFullDiskUnderInterval(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, "256k")
	vars := []string{"HOLDFAST_DATA_DIR=" + filepath.Join(disk, "data"), "HOLDFAST_JOURNAL=interval"}
	d := startProcess(t, vars...)
	filler := fillUp(t, disk)
	c, granted := dial(t, d.native, ""), map[string]uint64{}
	for i := range 50 {
		key := fmt.Sprintf("%d-%s", i, strings.Repeat("x", 500))
		granted[key] = c.acquire(key)
	}
	d.await(t, "the journal cannot be written: still serving, but a restart would restore the state from before this error")
	granted["during"] = c.acquire("during")
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	d.await(t, "the journal can be written again")
	d.signal(t, syscall.SIGKILL)
	d.exitCode(t)
	standAll(t, startProcess(t, vars...), granted)
}
