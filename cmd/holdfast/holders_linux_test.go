package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"holdfast/client/holdfasttest"
	"holdfast/internal/test/harness"
)

func TestRunExportsItsSlot(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.mustRunCLI("acquire", "gpu", "--lease=30s", "--slots", "4")
	for flags, want := range map[string]string{"gpu --slots 4": "1", "gpu --slots 8 --resize": "1", "gpu --slots 4 --weight 3": "1,2,3", "one --slots 1": "0", "plain": "7", "read --shared": "7"} {
		args := append(append([]string{"run"}, strings.Fields(flags)...), shellArgs(`echo "${HOLDFAST_SLOT-unset}"`)...)
		if o := s.startCLI(`HOLDFAST_SLOT=7 exec "$@"`, args...).wantExit(0); o.stdout != want+"\n" {
			t.Errorf("run %s: %+v; want %s", flags, o, want)
		}
	}
	for _, c := range [][2]string{{"env", "HOLDFAST_SLOT='1'"}, {"json", `"slot": 2`}} {
		if out := s.mustRunCLI("acquire", "gpu", "--lease=30s", "--slots", "4", "--format", c[0]); !strings.Contains(out, c[1]) {
			t.Errorf("%s; want %s", out, c[1])
		}
	}
	for _, c := range [][2]string{{"env", "HOLDFAST_SLOT='0,1'"}, {"json", `"slot":2,"slot_numbers":[2,3]`}} {
		out := s.mustRunCLI("acquire", "heavy", "--lease=30s", "--slots", "4", "--weight", "2", "--format", c[0])
		if !strings.Contains(strings.Join(strings.Fields(out), ""), c[1]) {
			t.Errorf("%s; want %s", out, c[1])
		}
	}
}

func TestShowExplainsAWaitForFewerSlots(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	for range 3 {
		s.mustRunCLI("acquire", "gpu", "--lease=30s", "--slots", "4")
	}
	s.startCLI("", "acquire", "gpu", "--lease=30s", "--slots", "2", "--resize", "--owner", "small")
	s.awaitOutput(`Next: small needs 1 slot under its own limit of 2, and 3 are in use: 2 slots must be released\.`, "show", "gpu")
}

func TestValueAndResizeFlagsAreChecked(t *testing.T) {
	for want, args := range map[string][]string{
		"--value: 257 bytes; must be at most 256": {"acquire", "k", "--lease=30s", "--value", strings.Repeat("x", 257)},
		"--value: not valid UTF-8":                {"acquire", "k", "--lease=30s", "--value", "\xff"},
		"--resize needs --slots":                  {"acquire", "k", "--lease=30s", "--resize"},
		"--weight: must be 1 to 256, not 0":       {"acquire", "k", "--lease=30s", "--slots", "4", "--weight", "0"},
		"--weight: 2 is more than slots":          {"acquire", "k", "--lease=30s", "--weight", "2"},
		"--weight: a shared lock":                 {"acquire", "k", "--lease=30s", "--shared", "--weight", "2"},
		"neither --local nor --waiters":           {"show", "k", "--follow", "--local"},
	} {
		if o := runCLI(t.Context(), nil, args...); o.code != exitFailure || !strings.Contains(o.stderr, want) {
			t.Errorf("%+v; want %q", o, want)
		}
	}
}

func TestShowEscapesValues(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	token := s.mustRunCLI("acquire", "k", "--lease=30s", "--slots", "2", "--owner", "web-1", "--value", "a\x1b[2J\n")
	if out := s.mustRunCLI("show", "k"); !strings.Contains(out, "SLOT  VALUE") || !strings.Contains(out, `  0     "a\x1b[2J\n"`) {
		t.Errorf("%s", out)
	}
	p := s.startCLI("", "show", "k", "--follow")
	if line := p.nextLine(); !strings.HasSuffix(line, "  k: 1 of 2 slots taken") {
		t.Errorf("%q", line)
	}
	p.wantLine("  web-1  token=" + token + `  slot=0  value="a\x1b[2J\n"`)
	s.mustRunCLI("release", "k", token)
	if line := p.nextLine(); !strings.HasSuffix(line, "  k: no holders") {
		t.Errorf("%q", line)
	}
	p.signal(syscall.SIGTERM)
	p.wantExit(0)
}

func TestFollowDoesNotCallADisabledPoolFree(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.mustRunCLI("pool", "add", "lab", "a")
	s.mustRunCLI("pool", "disable", "lab", "a", "--reason", "battery")
	if line := s.startCLI("", "show", "lab", "--follow").nextLine(); !strings.HasSuffix(line, "  lab: no holders") {
		t.Errorf("%q", line)
	}
}

// A run with several keys keeps them through a failover, and a follower sees it come and go.
func TestRunAndFollowThroughAFailover(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.NewCluster(t, 3)
	s := &testServer{t: t, nativeAddr: strings.Join(cluster.Addrs(), ",")}
	follower := s.startCLI("", "show", "b", "--follow", "-o", "json")
	nextState := func() string {
		t.Helper()
		var state struct {
			Mode    string
			Holders []struct{ Value string }
		}
		if line := follower.nextLine(); json.Unmarshal([]byte(line), &state) != nil {
			t.Fatalf("the follower printed %q", line)
		}
		return fmt.Sprint(state)
	}
	const free, held = "{ []}", "{exclusive [{here:80}]}"
	wantState := func(want string) {
		t.Helper()
		if got := nextState(); got != want {
			t.Fatalf("the follower printed %s; want %s", got, want)
		}
	}
	wantState(free)
	p := s.startScript("a b --value here:80", waitForever)
	p.wantLine("ready")
	wantState(held)
	cluster.KillActive()
	s.wantHeld("a")
	s.wantHeld("b")
	p.signal(syscall.SIGTERM)
	p.wantExit(143) // not exitLost, so both releases found their keys held

	// After a failover the client withdraws its ticket, which can take the free key and release it again:
	// see client/replay.go.
	if state := nextState(); state == held {
		wantState(free)
	} else if state != free {
		t.Fatalf("the follower printed %s; want %s", state, free)
	}
	harness.Poll(t, "the keys to be free before a lease expires", func() bool { return len(cluster.Holders("a"))+len(cluster.Holders("b")) == 0 })
}

func TestHoldAtLeastEndsAsARelease(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.startRun("job", "--hold-at-least", "1500ms", "--owner", "cron", "--", "true").wantExit(0)
	s.mustRunCLI("acquire", "job", "--lease=30s", "--wait", "20s")
	if out := s.mustRunCLI("history", "job", "--owner", "cron", "-o", "json"); !strings.Contains(out, `"outcome": "released"`) {
		t.Errorf("%s", out)
	}
	scraper := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: harness.Timeout}
	response, err := scraper.Get("http://" + s.httpAddr + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if metrics, err := io.ReadAll(response.Body); !strings.Contains(string(metrics), "\nholdfast_expired_total 0\n") {
		t.Errorf("%v: %s", err, metrics)
	}
}

func TestTicketWithAnotherWeightIsReported(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	args := []string{"acquire", "gpu", "--lease=30s", "--slots", "8", "--ticket", strings.Repeat("a", 32)}
	s.mustRunCLI(args...)
	if o := s.runCLI(append(args, "--weight", "4")...); o.code != 0 || !strings.Contains(o.stderr, "first used with --weight 1") {
		t.Errorf("%+v", o)
	}
}

func TestViewsShowWeights(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	take := func(owner, weight string) []string {
		return []string{"acquire", "gpu", "--lease=30s", "--slots", "8", "--owner", owner, "--weight", weight}
	}
	s.mustRunCLI("release", "gpu", s.mustRunCLI(take("done", "3")...))
	s.mustRunCLI(take("ann", "2")...)
	s.mustRunCLI(take("bob", "4")...)
	s.startCLI("", take("heavy", "5")...)
	s.awaitOutput(`heavy +5 of 8 slots`, "show", "gpu")
	s.startCLI("", take("light", "1")...)
	s.awaitOutput(`(?s)gpu: 6 of 8 slots taken.* 0-1\n.* 2-5\n.*light +1 of 8 slots.*heavy needs 5 slots, and 6 of 8 are in use: 3 slots must be released`, "show", "gpu")
	s.awaitOutput(`gpu +6 of 8`, "ls")
	s.awaitOutput(`(?s)behind heavy, whose request does not fit yet.*heavy needs 5 slots.*4 slots held by bob`, "why", "light")
	s.awaitOutput(`gpu +4 of 8 slots`, "why", "bob")
	s.awaitOutput(`SLOT +WEIGHT\n.* done .* 0-2 +3\b`, "history", "gpu")
	s.awaitOutput(` done `, "history", "gpu", "--slot", "0")
	s.awaitOutput(`TOKEN$`, "history", "gpu", "--slot", "3")
	text := s.startCLI("", "show", "gpu", "--follow")
	if got := text.nextLine() + text.nextLine(); !strings.Contains(got, "6 of 8 slots taken") || !strings.Contains(got, "slot=0,1") {
		t.Errorf("show --follow: %s", got)
	}
	if got := s.startCLI("", "show", "gpu", "--follow", "-o", "json").nextLine(); !strings.Contains(got, `"slot_numbers":[2,3,4,5]`) || !strings.Contains(got, `"slots_used":6`) {
		t.Errorf("show --follow -o json: %s", got)
	}
}

func TestShowTellsALiveHolderFromOneThatHasGone(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.startRun("live", "--lease", "3s", "--", "sleep", "600")
	s.mustRunCLI("extend", "left", s.mustRunCLI("acquire", "left", "--lease=30s"), "--lease", "10m")
	s.awaitOutput(`^live: held; its holder is connected and extending\n`, "show", "live")
	s.awaitOutput(`^left: held; its holder has disconnected since its last extension\n`, "show", "left")
}
