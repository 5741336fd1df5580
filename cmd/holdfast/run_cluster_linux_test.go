package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/internal/test/harness"
)

// Each job's worker logs its fencing token repeatedly. Two commands die of SIGKILL before their workers
// end, so at least one of them has a successor.
func TestJobsThroughAForwardingStandbyNeverOverlap(t *testing.T) {
	t.Parallel()
	const rounds = 10
	const worker = `trap '' TERM; for i in $(seq $1); do echo $HOLDFAST_FENCING_TOKEN; sleep 0.05; done >>"$0" & `
	for _, mode := range []string{"priority", "raft"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			env := startForwardingCluster(t, mode)
			mustRun := func(args ...string) string {
				o := runCLI(t.Context(), env, args...)
				if o.code != 0 {
					t.Fatalf("%v: %+v", args, o)
				}
				return strings.TrimSpace(o.stdout)
			}
			token := mustRun("acquire", "job", "--lease", "10m")
			log, exitCodes := filepath.Join(t.TempDir(), "log"), map[*cliProcess]int{}
			for range 2 {
				for end, code := range map[string]int{"wait": 0, "kill -KILL $$": exitSignalBase + int(unix.SIGKILL)} {
					cmd := exec.Command(holdfast.Path(), "run", "job", "--lease", "10m", "--kill-after", "3m", "--",
						"/bin/sh", "-c", worker+end, log, strconv.Itoa(rounds))
					cmd.Env = env
					exitCodes[startProcess(t, cmd)] = code
				}
			}
			harness.Poll(t, "every job to wait", func() bool {
				var lock httpapi.Lock
				return json.Unmarshal([]byte(mustRun("show", "job", "-o", "json")), &lock) == nil && len(lock.Waiters) == len(exitCodes)
			})
			mustRun("release", "job", token)
			for p, code := range exitCodes {
				p.wantExit(code)
			}
			text, err := os.ReadFile(log)
			tokens := strings.Fields(string(text))
			if holders := slices.Compact(slices.Clone(tokens)); len(holders) > len(exitCodes) {
				t.Errorf("the jobs overlap: %v", holders)
			} else if len(tokens) != rounds*len(exitCodes) {
				t.Errorf("the workers have not finished: %v, %v", tokens, err)
			}
		})
	}
}

// startForwardingCluster starts three nodes with an auth token and limits, and returns the environment
// of a client of one standby. The advertised native address is closed, so a redirect would fail.
func startForwardingCluster(t *testing.T, mode string) (env []string) {
	const auth = "HOLDFAST_AUTH_TOKEN=a-token-for-these-jobs"
	c := harness.NewCluster(t, 3, auth, "HOLDFAST_CLUSTER_MODE="+mode, "HOLDFAST_PREEMPT=false",
		"HOLDFAST_NATIVE_STANDBY=forward", "HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_ADVERTISE_NATIVE="+harness.ReserveAddr(t),
		"HOLDFAST_MAX_WAITERS_PER_KEY=4", "HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS=100", "HOLDFAST_MAX_REQUESTS_PER_ADDRESS=100")
	if mode == "priority" {
		c.Env = append(c.Env, harness.SlowFailureDetection)
	}
	for _, n := range c.Nodes {
		n.Env = []string{"HOLDFAST_DATA_DIR=" + t.TempDir()}
	}
	nodes := startServers(t, c)
	var status string
	harness.Poll(t, "a healthy cluster", func() bool {
		status = runCLI(t.Context(), append(nodes[0].env(), auth), "status").stdout
		return strings.HasPrefix(status, "Healthy")
	})
	if strings.Contains(status, "\nn1 is active") {
		return append(nodes[1].env(), auth)
	}
	return append(nodes[0].env(), auth)
}
