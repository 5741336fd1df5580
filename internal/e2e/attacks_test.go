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

	"holdfast/wire"
)

var attackTime = flag.Duration("attack", time.Second, "how long TestAttacks attacks in each way; from 15s on it awaits the time-outs too")

// While one client does its worst, others are served, old and new ones, and the server's memory stays within bounds.
// The attacker is a process of its own that gets the processors when nobody else wants them, as if
// it had its own machine: what is measured is what the server does to others.
func TestAttacks(t *testing.T) {
	for _, attack := range attacks {
		t.Run(attack.name, func(t *testing.T) {
			d := start(t)
			quietLock, quietHTTP := d.feel(*attackTime)
			before := d.residentKB()
			stop := d.attacked(attack.name)
			lock, fresh := d.feel(*attackTime)
			grown := (d.residentKB() - before) >> 10
			did, cut := stop()
			t.Logf("%-18s  p99 of a lock taken and released: quiet %v, attacked %v; of a request on a new connection: quiet %v, attacked %v; "+
				"memory %+d MB; %d done, %d connections cut", attack.name, quietLock, lock, quietHTTP, fresh, grown, did, cut)
			if grown > attack.mb {
				t.Errorf("the server's memory grew by %d MB, more than %d", grown, attack.mb)
			}
			if did == 0 {
				t.Error("nothing was attacked")
			}
			if attack.name == "never reading" && cut == 0 {
				t.Error("who never reads was not cut")
			}
		})
	}
}

// attacked lets another process attack d. It returns when that is under way; stop ends it, and says what it did.
func (d *daemon) attacked(how string) (stop func() (did, cut int)) {
	d.t.Helper()
	cmd := exec.Command("nice", "-n", "19", os.Args[0], "-test.run=^TestAttacker$", "-attacker="+how, "-attack="+attackTime.String())
	cmd.Env = append(os.Environ(), "HOLDFAST_ADDRS="+d.native, "HOLDFAST_HTTP_ADDRS="+d.url)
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
	return func() (did, cut int) {
		in.Close()
		said, _ := io.ReadAll(lines)
		if _, err := fmt.Sscanf(string(said), "did %d, cut %d\n", &did, &cut); err != nil || end() != nil {
			d.t.Errorf("the attacker said:\n%s", said)
		}
		return did, cut
	}
}

// feel is two ordinary clients for some time: one takes and releases a lock each millisecond, one makes a connection for each
// request. It fails if either is not served, and returns the 99th percentiles of their latencies.
func (d *daemon) feel(span time.Duration) (lock, fresh time.Duration) {
	d.t.Helper()
	c := dial(d.t, d.native)
	defer c.conn.Close()
	once := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}
	var wg sync.WaitGroup
	wg.Go(func() {
		fresh = percentile99(span, 10*time.Millisecond, func() {
			r, err := once.Get(d.url + "/livez")
			if err != nil {
				d.t.Errorf("a client of the HTTP port is not served: %v", err)
				return
			}
			io.Copy(io.Discard, r.Body)
			r.Body.Close()
		})
	})
	lock = percentile99(span, time.Millisecond, func() {
		if r := c.ask(release("an ordinary key", c.grant("an ordinary key", time.Minute))); r.Status != wire.StatusReleased {
			d.t.Errorf("a release was answered %c %s", r.Status, r.Message)
		}
	})
	wg.Wait()
	return lock, fresh
}

// percentile99 does something again and again, not more often than each pause.
func percentile99(span, pause time.Duration, do func()) time.Duration {
	beat := time.NewTicker(pause)
	defer beat.Stop()
	var all []time.Duration
	for end := time.Now().Add(span); time.Now().Before(end) || len(all) == 0; <-beat.C {
		began := time.Now()
		do()
		all = append(all, time.Since(began))
	}
	slices.Sort(all)
	return all[len(all)*99/100].Round(10 * time.Microsecond)
}
