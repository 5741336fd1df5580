//go:build machines

package machines

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"testing"

	"holdfast/internal/test/testseed"
)

var cuts = flag.Int("cuts", 20, "power cuts for each kind of storage")

// A power cut undoes no acknowledged grant or release, and tokens keep rising.
func TestPowerCut(t *testing.T) {
	server := buildServer(t, "amd64", smallFiles)
	for _, s := range storages {
		t.Run(s.name, func(t *testing.T) {
			if err := cutPower(t, server, s); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestPowerCutFindsAMissingFsync(t *testing.T) {
	server := buildServer(t, "amd64", slices.Concat(smallFiles, withoutFsync))
	for _, s := range storages {
		t.Run(s.name, func(t *testing.T) {
			err := cutPower(t, server, s)
			if err == nil {
				t.Fatal("nothing was lost")
			}
			t.Logf("found: %.600s", err)
		})
	}
}

// cutPower repeatedly cuts the power of a busy machine, and returns the first loss.
func cutPower(t *testing.T, server string, s storage) error {
	machine := newVM(t, server, s)
	l, random := newLedger(t, machine.addr), testseed.Rand(t)
	qemu, diskStopped := machine.boot(t)
	if err := l.check(t, qemu); err != nil {
		t.Fatal(err)
	}
	for cut := 1; cut <= *cuts; cut++ {
		l.during(func() {
			l.awaitShrinking(t, s.sizeGauge)
			machine.disk.flushesLeft.Store(1 + random.Int64N(40))
			await(t, "the power cut", func() bool { return len(diskStopped) > 0 })
			qemu.Kill()
		})
		if err := <-diskStopped; !errors.Is(err, errPowerCut) {
			t.Fatalf("the disk stopped: %v", err)
		}
		dropped := machine.disk.losePower(random)
		t.Logf("cut %d, after %d requests in all, dropped %d blocks", cut, l.acknowledged.Load(), dropped)
		qemu, diskStopped = machine.boot(t)
		if err := l.check(t, qemu); err != nil {
			return fmt.Errorf("after cut %d: %w", cut, err)
		}
	}
	return nil
}
