package e2e

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

var attackDuration = flag.Duration("attack", time.Second, "how long TestAttacks attacks in each way; from 15s on it awaits the time-outs too")

// During each attack, existing and new clients are still served and the server's memory stays
// bounded. The attacker is a separate process. With TEST_ALONE=1 it has the lowest priority, so that
// the test measures the server and not competition for the CPUs. Beside other tests it would starve.
func TestAttacks(t *testing.T) {
	if *attackName != "" {
		runAttacker(t)
		return
	}
	t.Parallel()
	harness.Slow(t)
	for _, attack := range attacks {
		t.Run(attack.name, func(t *testing.T) {
			d := startDaemon(t)
			quietLock, quietHTTP := d.measureLatency(*attackDuration)
			before := d.residentKB()
			stop := d.startAttack(attack.name)
			lock, httpP99 := d.measureLatency(*attackDuration)
			grown := (d.residentKB() - before) >> 10
			operations, disconnects := stop()
			t.Logf("%-18s  p99 of a lock taken and released: quiet %v, attacked %v; of a request on a new connection: quiet %v, attacked %v; "+
				"memory %+d MB; %d done, %d disconnects", attack.name, quietLock, lock, quietHTTP, httpP99, grown, operations, disconnects)
			if grown > attack.maxGrowthMB {
				t.Errorf("the server's memory grew by %d MB, more than %d", grown, attack.maxGrowthMB)
			}
			if operations == 0 {
				t.Error("the attacker did nothing")
			}
			if attack.name == "never reading" && disconnects == 0 {
				t.Error("the client that never reads was not disconnected")
			}
		})
	}
}

// startAttack starts an attacker process and returns once it is attacking d. stop ends the attack
// and returns its counters.
func (d *daemon) startAttack(name string) (stop func() (operations, disconnects int)) {
	d.t.Helper()
	niceness := "0"
	if harness.Alone() {
		niceness = "19"
	}
	cmd := exec.Command("nice", "-n", niceness, os.Args[0], "-test.run=^TestAttacks$", "-attacker="+name, "-attack="+attackDuration.String())
	cmd.Env = append(os.Environ(), "HOLDFAST_ADDRS="+d.nativeAddr, "HOLDFAST_HTTP_ADDRS="+d.baseURL)
	in, err := cmd.StdinPipe()
	if err != nil {
		d.t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		d.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	end := sync.OnceValue(func() error { in.Close(); return cmd.Wait() })
	d.t.Cleanup(func() { end() })
	lines := bufio.NewReader(out)
	if first, err := lines.ReadString('\n'); first != "begun\n" {
		d.t.Fatalf("the attacker said %q, %v", first, err)
	}
	return func() (operations, disconnects int) {
		in.Close()
		output, _ := io.ReadAll(lines)
		if _, err := fmt.Sscanf(string(output), "did %d, cut %d\n", &operations, &disconnects); err != nil || end() != nil {
			d.t.Errorf("the attacker said:\n%s", output)
		}
		return operations, disconnects
	}
}

// measureLatency runs two ordinary clients for span: one acquires and releases a lock every
// millisecond, the other opens a new connection for each HTTP request. It returns their p99
// latencies, and fails the test if either is not served.
func (d *daemon) measureLatency(span time.Duration) (lock, httpP99 time.Duration) {
	d.t.Helper()
	c := harness.Dial(d.t, d.nativeAddr, "")
	defer c.Net.Close()
	once := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: harness.Timeout}
	var wg sync.WaitGroup
	wg.Go(func() {
		httpP99 = percentile99(span, 10*time.Millisecond, func() {
			r, err := once.Get(d.baseURL + "/livez")
			if err != nil {
				d.t.Errorf("a client of the HTTP port is not served: %v", err)
				return
			}
			io.Copy(io.Discard, r.Body)
			r.Body.Close()
		})
	})
	lock = percentile99(span, time.Millisecond, func() {
		if r := c.RoundTrip(harness.Release("an ordinary key", c.MustAcquire("an ordinary key", time.Minute))); r.Status != wire.StatusReleased {
			d.t.Errorf("a release got the response %c %s", r.Status, r.Message)
		}
	})
	wg.Wait()
	return lock, httpP99
}

// percentile99 calls do repeatedly for span, at most once per pause, and returns the p99 duration
// of the calls.
func percentile99(span, pause time.Duration, do func()) time.Duration {
	ticker := time.NewTicker(pause)
	defer ticker.Stop()
	var all []time.Duration
	for end := time.Now().Add(span); time.Now().Before(end) || len(all) == 0; <-ticker.C {
		began := time.Now()
		do()
		all = append(all, time.Since(began))
	}
	slices.Sort(all)
	return all[len(all)*99/100].Round(10 * time.Microsecond)
}
