//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// fixedPorts returns the settings of a node that has only its addresses and a home directory.
func fixedPorts(t *testing.T, home string) []string {
	return []string{"XDG_STATE_HOME=", "HOME=" + home, "HOLDFAST_NATIVE_ADDR=" + harness.ReserveAddr(t), "HOLDFAST_HTTP_ADDR=" + harness.ReserveAddr(t)}
}

func TestLocksSurviveAKillByDefault(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	vars := fixedPorts(t, home)
	d := startProcess(t, vars...)
	other := startProcess(t, fixedPorts(t, home)...)
	granted := map[string]uint64{"job": harness.Dial(t, d.nativeAddr, "").MustAcquire("job", time.Hour)}
	d.process.Kill()
	if dir := filepath.Join(home, ".local", "state", "holdfast"); !strings.Contains(d.log.Text(), `"data_dir":"`+dir+"/") {
		t.Errorf("the log does not name a folder in %s", dir)
	}
	assertAllHeld(t, startProcess(t, append(vars, "HOLDFAST_NODE=renamed")...), granted)
	harness.Dial(t, other.nativeAddr, "").MustAcquire("job", time.Hour)
}

func TestUnusableDefaultDirectoryStopsTheStart(t *testing.T) {
	home := filepath.Join(t.TempDir(), "a file")
	if err := os.WriteFile(home, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	vars := fixedPorts(t, home)
	for _, args := range [][]string{nil, {"--check-config"}} {
		code, _, stderr := runCommand(t, args, vars...)
		if code == exitOK || !strings.Contains(stderr, "set HOLDFAST_DATA_DIR") || !strings.Contains(stderr, "HOLDFAST_JOURNAL=off") {
			t.Errorf("%q: exit code %d, %s", args, code, stderr)
		}
	}
	startProcess(t, append(vars, "HOLDFAST_JOURNAL=off")...)
	startProcess(t, append(fixedPorts(t, home), "HOLDFAST_DATA_DIR="+t.TempDir())...)
}

func TestCheckConfigCreatesNoDefaultDirectory(t *testing.T) {
	home := t.TempDir()
	code, _, stderr := runCommand(t, []string{"--check-config"}, fixedPorts(t, home)...)
	if entries, _ := os.ReadDir(home); code != exitOK || len(entries) > 0 {
		t.Errorf("exit code %d, created %v: %s", code, entries, stderr)
	}
}

func TestNodeStopsAtAForeignJournal(t *testing.T) {
	t.Parallel()
	disk, dir := t.TempDir(), filepath.Join(t.TempDir(), "data")
	earlier := startProcess(t, "HOLDFAST_DATA_DIR="+disk)
	granted := map[string]uint64{"job": harness.Dial(t, earlier.nativeAddr, "").MustAcquire("job", time.Hour)}
	earlier.process.Stop()

	d := startProcess(t, "HOLDFAST_DATA_DIR="+dir)
	harness.Dial(t, d.nativeAddr, "").MustAcquire("other", time.Hour)
	if err := os.Rename(filepath.Join(disk, "journal"), filepath.Join(dir, "journal")); err != nil {
		t.Fatal(err)
	}
	if code := d.waitForExit(t); code != exitFailed || !strings.Contains(d.log.Text(), "RequiresMountsFor=") {
		t.Errorf("exit code %d", code)
	}
	assertAllHeld(t, startProcess(t, "HOLDFAST_DATA_DIR="+dir), granted)
}
