package runcmd

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/cli"
	"holdfast/cmd/holdfast/internal/supervise"
)

// withFakeClockLock runs test on a fake clock, with a lock whose 30 s lease has just begun.
func withFakeClockLock(t *testing.T, test func(*testing.T, *holdfasttest.Server, *client.Lock, supervise.Schedule)) {
	synctest.Test(t, func(t *testing.T) {
		server, plan := holdfasttest.New(t), supervise.NewSchedule(30*time.Second, supervise.OnLostTerm, 5*time.Second)
		lock, err := server.Client().Acquire(t.Context(), "job", client.WithLease(plan.Lease))
		if err != nil {
			t.Fatal(err)
		}
		test(t, server, lock, plan)
	})
}

func TestExtenderExtendsAfterEachSixth(t *testing.T) {
	withFakeClockLock(t, func(t *testing.T, _ *holdfasttest.Server, lock *client.Lock, plan supervise.Schedule) {
		e := startExtender(lock, plan, time.Time{})
		defer e.stop()
		for second := 1; second <= 50; second++ {
			time.Sleep(time.Second)
			synctest.Wait()
			if left := time.Until(lock.Until()); left != plan.Lease-time.Duration(second%5)*time.Second {
				t.Fatalf("%v left after %d s", left, second)
			}
		}
	})
}

func TestExtendBeforeStart(t *testing.T) {
	for name, c := range map[string]struct {
		age, left time.Duration // the lease's age before the call and its remainder after; left 0 = the command must not start
		hung      bool
	}{
		"a fresh grant":       {age: 5 * time.Second, left: 25 * time.Second},
		"a late grant":        {age: 28 * time.Second, left: 30 * time.Second},
		"an expired grant":    {age: 31 * time.Second},
		"the server has hung": {age: 6 * time.Second, hung: true},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeClockLock(t, func(t *testing.T, server *holdfasttest.Server, lock *client.Lock, plan supervise.Schedule) {
				time.Sleep(c.age)
				if c.hung {
					server.SetDelay(time.Hour)
				}
				err := extendBeforeStart(t.Context(), lock, plan)
				if c.left == 0 && exitCodeOf(err) != cli.ExitNotAcquired {
					t.Errorf("error %v; want exit code %d", err, cli.ExitNotAcquired)
				}
				if left := time.Until(lock.Until()); c.left != 0 && (err != nil || left != c.left) {
					t.Errorf("%v left, error %v; want %v", left, err, c.left)
				}
			})
		})
	}
}
