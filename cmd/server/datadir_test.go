//go:build unix

package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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

// Where a start advises HOLDFAST_JOURNAL=off, that works, although the first attempt has left a directory.
func TestJournalOffDoesWithoutAnUnusableDefaultDirectory(t *testing.T) {
	for _, unusable := range []string{"lock", "token-mark.new"} { // as without file locks, and if the mark cannot be stored
		t.Run(unusable, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.MkdirAll(filepath.Join(dir, unusable, "in the way"), 0o700); err != nil {
				t.Fatal(err)
			}
			vars := append(fixedPorts(t, t.TempDir()), "STATE_DIRECTORY="+dir)
			off := append(slices.Clone(vars), "HOLDFAST_JOURNAL=off")
			wantRefusal := func(advice string, vars ...string) {
				t.Helper()
				if code, _, stderr := runCommand(t, []string{"--check-config"}, vars...); code == exitOK || !strings.Contains(stderr, advice) {
					t.Errorf("exit code %d, want %q in: %s", code, advice, stderr)
				}
			}
			wantRefusal("HOLDFAST_JOURNAL=off", vars...)
			wantRefusal(unusable, append(off, "HOLDFAST_DATA_DIR="+dir)...)
			if code, _, stderr := runCommand(t, []string{"--check-config"}, off...); code != exitOK {
				t.Errorf("exit code %d: %s", code, stderr)
			}
			d := startProcess(t, off...)
			harness.Dial(t, d.nativeAddr, "").MustAcquire("job", time.Hour)
			d.process.Stop()
			if log := d.log.Text(); !strings.Contains(log, "running without the default data directory") || strings.Contains(log, `"data_dir":"`+dir) {
				t.Errorf("the log does not say that there is no data directory:\n%s", log)
			}

			// A journal that stayed there would bring back released locks later.
			if err := os.WriteFile(filepath.Join(dir, "journal"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			wantRefusal("move its files", vars...)
			wantRefusal("move its files", off...)
		})
	}
}

func TestJournalOffStillRefusesADefaultDirectoryInUse(t *testing.T) {
	dir := "STATE_DIRECTORY=" + t.TempDir()
	startProcess(t, append(fixedPorts(t, t.TempDir()), dir, "HOLDFAST_JOURNAL=off")...)
	second := launchProcess(t, append(fixedPorts(t, t.TempDir()), dir, "HOLDFAST_JOURNAL=off")...)
	if code := second.waitForExit(t); code != exitFailed || !strings.Contains(second.log.Text(), "stop that process") {
		t.Errorf("exit code %d:\n%s", code, second.log.Text())
	}
}

func TestCheckConfigCreatesNoDefaultDirectory(t *testing.T) {
	home := t.TempDir()
	code, _, stderr := runCommand(t, []string{"--check-config"}, fixedPorts(t, home)...)
	if entries, _ := os.ReadDir(home); code != exitOK || len(entries) > 0 {
		t.Errorf("exit code %d, created %v: %s", code, entries, stderr)
	}
}

// The directory is replaced, as by a disk that is mounted late.
func TestNodeStopsAtAJournalInAnotherDirectory(t *testing.T) {
	t.Parallel()
	disk, dir := t.TempDir(), filepath.Join(t.TempDir(), "data")
	earlier := startProcess(t, "HOLDFAST_DATA_DIR="+disk)
	granted := map[string]uint64{"job": harness.Dial(t, earlier.nativeAddr, "").MustAcquire("job", time.Hour)}
	earlier.process.Stop()

	d := startProcess(t, "HOLDFAST_DATA_DIR="+dir)
	harness.Dial(t, d.nativeAddr, "").MustAcquire("other", time.Hour)
	d.process.Signal(syscall.SIGSTOP) // it must not see the moment without a directory
	if err := errors.Join(os.Rename(dir, dir+".hidden"), os.Rename(disk, dir)); err != nil {
		t.Fatal(err)
	}
	d.process.Signal(syscall.SIGCONT)
	if code := d.waitForExit(t); code != exitFailed || !strings.Contains(d.log.Text(), "RequiresMountsFor=") {
		t.Errorf("exit code %d", code)
	}
	assertAllHeld(t, startProcess(t, "HOLDFAST_DATA_DIR="+dir), granted)
}

func TestLastNodeOfAClusterRestartsWithoutItsPeers(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, 2, harness.DefaultFailureTimeout, "HOLDFAST_LOG_FORMAT=json")
	servers := c.Start(t)
	harness.AwaitReady(t, servers)
	servers[1].Process.Stop()
	last := newTestDaemon(servers[0])
	harness.Poll(t, "the standby to be down", func() bool {
		_, body := httpRequest(t, "GET", "http://"+last.httpAddr+"/v1/cluster")
		return strings.Contains(body, `"alive":false`)
	})
	granted := map[string]uint64{"job": harness.Dial(t, last.nativeAddr, "").MustAcquire("job", time.Hour)}
	last.process.Kill()

	restarted := c.StartNode(t, c.Nodes[0])
	harness.AwaitReady(t, []*harness.Server{restarted})
	if strings.Contains(restarted.Log.Text(), "may have a newer journal") {
		t.Error("it has waited for its peer")
	}
	assertAllHeld(t, newTestDaemon(restarted), granted)
}
