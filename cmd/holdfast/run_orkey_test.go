//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/test/fakeserver"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

var poolKeys = []string{"a", "b", "c"}

// startPoolJob starts a shell script that needs one of poolKeys.
func (s *testServer) startPoolJob(flags, script string) *cliProcess {
	s.t.Helper()
	return s.startRun("a", append(strings.Fields("--or-key b --or-key c "+flags), shellArgs(script)...)...)
}

func (s *testServer) holdPool() (holders []*lockHolder) {
	for _, key := range poolKeys {
		holders = append(holders, s.holdLock(key))
	}
	return holders
}

func TestOrKeyHoldsOnlyTheFirstFreeKey(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	holders := s.holdPool()
	p := s.startPoolJob("--on-contended term", `echo $HOLDFAST_KEY $HOLDFAST_FENCING_TOKEN $HOLDFAST_RUN_KEYS; `+waitForever)
	for _, h := range holders {
		h.awaitWaiter()
	}
	holders[1].release()
	if got, want := p.nextLine(), fmt.Sprint("b ", s.holderOf("b").Token); got != want {
		t.Errorf("the command got %q; want %q", got, want)
	}
	p.wantLine("ready")
	s.awaitWaiters("a", 0)
	s.awaitWaiters("c", 0)
	if o := s.startPoolJob("--max-hold 10ms", "exec sleep 600").wantExit(124); !strings.Contains(o.stderr, `"b" was held for its --max-hold`) {
		t.Errorf("%+v", o)
	}
	if o := p.wantExit(143); !strings.Contains(o.stderr, `others wait for "b"`) {
		t.Errorf("%+v", o)
	}
	s.wantFree("b")
}

func TestOrKeyLeavesNothingIfItFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flags  string
		signal bool
		code   int
		stderr string
	}{
		"--try":  {flags: "--try", code: exitNotAcquired, stderr: `"a", "b", "c" are all taken` + "\n" + `  "a" is held by holder for `},
		"--wait": {flags: "--wait 50ms", code: exitNotAcquired, stderr: `none of "a", "b", "c" was granted within 50ms` + "\n" + `  "a" is held by`},
		"signal": {signal: true, code: 143, stderr: `while waiting for one of "a", "b", "c": withdrawn`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, "HOLDFAST_DEFAULT_LEASE=10m", "HOLDFAST_REATTACH_GRACE=10m")
			holders := s.holdPool()
			p := s.startPoolJob(c.flags, "echo ran")
			if c.signal {
				for _, h := range holders {
					h.awaitWaiter()
				}
				p.signal(unix.SIGTERM)
			}
			if o := p.wantExit(c.code); o.stdout != "" || !strings.Contains(o.stderr, c.stderr) {
				t.Errorf("%+v; want %q", o, c.stderr)
			}
			for _, h := range holders {
				h.release()
				s.wantFree(h.key)
			}
		})
	}
}

func TestOrKeyWithFlags(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	var upTo64 string
	for i := range 64 - len(poolKeys) {
		upTo64 += fmt.Sprint(" --or-key k", i)
	}
	for flags, want := range map[string]string{
		"--or-key a":                    `"a" is given twice`,
		"--also-key d":                  "--or-key and --also-key",
		"--hold-at-least 1m":            "would repeat the job under another key",
		"--slots 4 --weight 2 --resize": "--or-key with both --resize and --weight",
		"--or-key=":                     "key: ",
		upTo64 + " --or-key z":          "65 keys in all; must be at most 64",
	} {
		if o := s.startPoolJob(flags, "echo ran").wantExit(exitFailure); o.stdout != "" || !strings.Contains(o.stderr, want) {
			t.Errorf("%+v; want %q", o, want)
		}
	}
	s.startPoolJob(upTo64+" --shared", "true").wantExit(0)
	s.mustRunCLI("acquire", "a", "--lease=30s", "--slots", "3", "--weight", "2")
	s.mustRunCLI("acquire", "b", "--lease=30s", "--slots", "3", "--weight", "2")
	s.mustRunCLI("acquire", "c", "--lease=30s", "--slots", "3")
	s.startPoolJob("--slots 3 --weight 2 --try", "echo $HOLDFAST_KEY $HOLDFAST_SLOT").wantLine("c 1,2")
}

func TestOrKeyIsRefusedOnlyIfAnEnclosingRunHoldsEveryKey(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	inner := []string{"--", holdfast.Path(), "run", "a", "--or-key", "b", "--", "printenv", "HOLDFAST_KEY"}
	for outer, other := range map[string]string{"a": "b\n", "b": "a\n"} {
		if o := s.startRun(outer, inner...).wantExit(0); o.stderr != "" || o.stdout != other {
			t.Errorf("within %s: %+v", outer, o)
		}
	}
	if o := s.startRun("a", append([]string{"--also-key", "b"}, inner...)...).wantExit(exitFailure); !strings.Contains(o.stderr, `an enclosing run holds "a", "b"`) {
		t.Errorf("within both: %+v", o)
	}
}

// Closing the client would give the withdrawal only a second.
func TestShortJobWaitsForTheWithdrawalOfItsOtherKeys(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	node := fakeserver.New("fake")
	var firstCancel time.Time
	node.Hook = func(_ *fakeserver.Conn, r *wire.Request) (ignored bool) {
		if r.Op == wire.OpCancel && firstCancel.IsZero() {
			firstCancel = time.Now()
		}
		return r.Op == wire.OpCancel && time.Since(firstCancel) < 1500*time.Millisecond
	}
	a := node.Table.Take("a", time.Hour)
	node.Table.Take("b", time.Hour)
	addr := node.Start(t)
	p := (&testServer{t: t, nativeAddr: addr, httpAddr: addr}).startRun("a", "--or-key", "b", "-q", "--", "true")
	harness.Poll(t, "both waits", func() bool { return node.Table.Waiting("a")+node.Table.Waiting("b") == 2 })
	node.Table.End(a, "released")
	p.wantExit(0)
	if node.Table.Waiting("b") > 0 {
		t.Error("run has exited, and still waits for b")
	}
}
