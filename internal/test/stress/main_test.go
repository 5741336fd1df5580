//go:build unix

package main

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestStress(t *testing.T) {
	t.Setenv("GOFLAGS", "-tags=mine")
	// A child of the command, which ends when it is continued after a stall.
	const awaitStall = `sh -c 'trap "exit 0" CONT; while :; do sleep 0.05; done' && echo continued`
	for name, c := range map[string]struct {
		stress
		passes bool
		want   string
	}{
		"every run passes":  {stress{"true", 3, 0, time.Minute}, true, "3 of 3 runs passed"},
		"first run fails":   {stress{"test -e seen || { touch seen; false; }", 3, 0, time.Minute}, false, "2 of 3 runs passed"},
		"later run fails":   {stress{"mkdir seen || { echo the cause; false; }", 2, 0, time.Minute}, false, "the cause\nFAIL  run 2"},
		"children stall":    {stress{awaitStall, 1, time.Millisecond, time.Minute}, true, "continued\nok"},
		"no stalls":         {stress{awaitStall, 1, 0, maxGap}, false, "FAIL  run 1: timeout"},
		"no cached results": {stress{"go env GOFLAGS", 1, 0, time.Minute}, true, "-count=1 -tags=mine"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			var out strings.Builder
			passed := c.run(t.Context(), &out)
			if passed != c.passes || !strings.Contains(out.String(), c.want) {
				t.Errorf("passed: %v, want %v and %q in:\n%s", passed, c.passes, c.want, &out)
			}
		})
	}
}

func TestStallStopsMoreThanTheGroupLeader(t *testing.T) {
	start := func(group int) (pid int) {
		cmd := exec.CommandContext(t.Context(), "sleep", "30")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: group}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Wait() })
		return cmd.Process.Pid
	}
	leader := start(0)
	member := start(leader)
	go stress{stall: time.Hour}.stallGroup(t.Context(), leader)
	var status syscall.WaitStatus
	_, err := syscall.Wait4(member, &status, syscall.WUNTRACED, nil)
	if err != nil || status.Exited() || status.Signaled() { // on macOS, Stopped is false for SIGSTOP
		t.Errorf("the member was not stopped: status %#x, error %v", status, err)
	}
}
