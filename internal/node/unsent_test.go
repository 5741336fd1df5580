package node_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/replica"
)

var errDiskFull = errors.New("no space")

// diskNode is a node whose journal is fsynced only when the test says so.
type diskNode struct {
	*node.Node
	t       *testing.T
	journal *memJournal
}

func startDiskNode(t *testing.T, j *memJournal) diskNode {
	return diskNode{startNode(t, func(c *node.Config) { c.Journal, c.JournalFirst = j, true }), t, j}
}

// startDiskPair starts two nodes with ack replication, of which n1 is active.
func startDiskPair(t *testing.T) (n1, n2 diskNode, links [2]*fakeLink) {
	var nodes [2]*node.Node
	var journals [2]*memJournal
	for i := range nodes {
		journals[i] = new(memJournal)
		nodes[i], links[i] = startMember(t, replica.Rank(i), func(c *replica.Config) { c.Ack = true },
			func(c *node.Config) { c.Journal, c.JournalFirst = journals[i], true })
	}
	connectPair(t, nodes, links)
	n1, n2 = diskNode{nodes[0], t, journals[0]}, diskNode{nodes[1], t, journals[1]}
	n2.CaptureChunk(true)
	fsyncFor(100*time.Millisecond, n1, n2)
	return n1, n2, links
}

// fsyncFor lets time pass while the disks of these nodes work.
func fsyncFor(d time.Duration, nodes ...diskNode) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, n := range nodes {
			synctest.Wait()
			n.OnDurable(n.journal.lastPosition())
		}
	}
	synctest.Wait()
}

// passGrace waits until the grants that nobody has claimed are withdrawn.
func passGrace(nodes ...diskNode) {
	fsyncFor(locks.DefaultConfig().ReattachGrace+time.Second, nodes...)
}

// submit runs commands in a new session, which stays open.
func (n diskNode) submit(commands ...locks.Command) (*node.Session, *recordingSink) {
	sink := new(recordingSink)
	s := n.Open(locks.Origin{}, sink)
	n.t.Cleanup(s.Abandon)
	s.Do(commands)
	return s, sink
}

// acquire returns the token that c gets while the disks of n and its peers work.
func (n diskNode) acquire(c locks.Command, peers ...diskNode) locks.Token {
	n.t.Helper()
	_, sink := n.submit(c)
	fsyncFor(200*time.Millisecond, append(peers, n)...)
	return sink.lastGrantToken(n.t)
}

func (n diskNode) failAndRecover() {
	n.OnJournalError(errDiskFull)
	n.OnJournalError(nil)
}

func (n diskNode) wantHeld(want int) {
	n.t.Helper()
	if !n.Active().Here {
		n.t.Fatal("the node is not active")
	}
	if got := n.Status().Stats.Held; got != want {
		n.t.Errorf("%d locks are held; want %d", got, want)
	}
}

func retryOf(c locks.Command) locks.Command {
	c.Flags |= locks.Retry
	return c
}

func releaseCommand(key string, token locks.Token) locks.Command {
	return locks.Command{Op: locks.OpRelease, Key: []byte(key), Token: token}
}

func TestRefusedAcquireLeavesNoLock(t *testing.T) {
	plain, ticketed := acquireCommand("k", 1, time.Hour), hourAcquireWithTicket("k", 1, 1)
	for name, before := range map[string]func(n diskNode){
		"without a ticket": func(n diskNode) { n.submit(plain) },
		"with a ticket":    func(n diskNode) { n.submit(ticketed) },
		"repeated during a stall": func(n diskNode) {
			n.submit(ticketed)
			n.submit(retryOf(ticketed))
		},
		"disconnected during a stall": func(n diskNode) {
			s, _ := n.submit(ticketed)
			s.Close()
		},
		"refused twice": func(n diskNode) {
			n.submit(ticketed)
			n.failAndRecover()
			n.submit(retryOf(ticketed))
		},
		"a waiter": func(n diskNode) {
			token := n.acquire(plain)
			n.submit(ticketed)
			n.submit(releaseCommand("k", token))
		},
		"a waiter without a ticket": func(n diskNode) {
			token := n.acquire(ticketed)
			n.submit(plain)
			n.submit(releaseCommand("k", token))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := startDiskNode(t, new(memJournal))
				before(n)
				n.failAndRecover()
				passGrace(n)
				n.wantHeld(0)
			})
		})
	}
}

// The node may be restarted before it serves again, or be stopped while a grant waits for the disk.
func TestRefusedAcquireLeavesNoLockInTheJournal(t *testing.T) {
	for name, refuse := range map[string]replica.Input{"a disk failure": replica.JournalFailing{Failing: true}, "a shutdown": replica.StopRequested{}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := startDiskNode(t, new(memJournal))
				_, sink := n.submit(acquireCommand("a", 1, time.Hour), hourAcquireWithTicket("b", 2, 1))
				n.Step(refuse)
				wantReplies(t, sink, "1 moved a", "2 moved b", "0 moved ")
				restarted := startDiskNode(t, &memJournal{entries: n.journal.copyEntries()})
				restarted.wantHeld(1)
				passGrace(restarted)
				restarted.wantHeld(0)
			})
		})
	}
}

func TestDiskFailureKeepsAGrantThatAClientMayKnow(t *testing.T) {
	ticketed := hourAcquireWithTicket("k", 1, 1)
	for name, before := range map[string]func(n diskNode){
		"delivered, then repeated": func(n diskNode) {
			n.acquire(ticketed)
			n.submit(retryOf(ticketed))
		},
		"delivered while its repeat waits": func(n diskNode) {
			_, sink := n.submit(ticketed)
			granted := n.journal.lastPosition()
			n.submit(retryOf(ticketed))
			n.OnDurable(granted)
			sink.lastGrantToken(n.t)
		},
		"inherited, then repeated": func(n diskNode) {
			n.acquire(ticketed)
			n.failAndRecover()
			n.submit(retryOf(ticketed))
		},
		"refused, claimed, then repeated": func(n diskNode) {
			n.submit(ticketed)
			n.failAndRecover()
			n.acquire(retryOf(ticketed))
			n.submit(retryOf(ticketed))
		},
		"extended with a token from a listing": func(n diskNode) {
			n.submit(acquireCommand("k", 1, time.Hour))
			n.submit(locks.Command{Op: locks.OpExtend, Key: []byte("k"), Token: n.Status().Stats.Highest})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := startDiskNode(t, new(memJournal))
				before(n)
				n.failAndRecover()
				passGrace(n)
				n.wantHeld(1)
			})
		})
	}
}

// The grace period begins when the node serves again, however long the disk has failed.
func TestRetryAfterADiskFailureGetsItsGrant(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startDiskNode(t, new(memJournal))
		first := hourAcquireWithTicket("k", 1, 1)
		n.submit(first)
		granted := n.Status().Stats.Highest
		n.submit(hourAcquireWithTicket("k", 2, 2))
		n.OnJournalError(errDiskFull)
		time.Sleep(10 * time.Minute)
		n.OnJournalError(nil)
		time.Sleep(locks.DefaultConfig().ReattachGrace - time.Second)
		if got := n.acquire(retryOf(first)); got != granted {
			t.Errorf("the retry got the token %d; want %d", got, granted)
		}
		passGrace(n)
		n.wantHeld(1)
	})
}

// The waiter's lease must not begin, and so expire, while no node can tell it of its grant.
func TestWaiterBehindARefusedAcquireKeepsItsPosition(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startDiskNode(t, new(memJournal))
		first, second := acquireWithTicket("k", 2, 2), acquireWithTicket("k", 3, 3)
		n.submit(acquireCommand("k", 1, time.Hour), first, second)
		n.OnJournalError(errDiskFull)
		time.Sleep(10 * time.Minute)
		n.OnJournalError(nil)
		time.Sleep(3 * time.Second)
		_, sink := n.submit(retryOf(second), retryOf(first))
		fsyncFor(time.Second, n)
		wantReplies(t, sink, "3 queued k", "2 granted k")
	})
}

// The standby has the grant before both disks fail, and either node may recover first.
func TestRefusedAcquireWhenNoStandbyCanTakeOver(t *testing.T) {
	for _, recovered := range []string{"n1", "n2"} {
		t.Run(recovered, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n1, n2, _ := startDiskPair(t)
				retried := hourAcquireWithTicket("c", 3, 2)
				n1.submit(acquireCommand("a", 1, time.Hour), hourAcquireWithTicket("b", 2, 1), retried)
				granted := n1.Status().Stats.Highest
				synctest.Wait()
				n2.OnJournalError(errDiskFull)
				n1.OnJournalError(errDiskFull)
				time.Sleep(10 * time.Second)
				next := map[string]diskNode{"n1": n1, "n2": n2}[recovered]
				next.OnJournalError(nil)
				fsyncFor(2*time.Second, next)
				if got := next.acquire(retryOf(retried)); got != granted {
					t.Errorf("the retry got the token %d; want %d", got, granted)
				}
				passGrace(next)
				next.wantHeld(1)
			})
		})
	}
}

// A switchover delivers the grants that have waited for the disk, except to clients that have left.
func TestSwitchoverAfterAStallKeepsOnlyDeliveredGrants(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n1, n2, _ := startDiskPair(t)
		repeated := hourAcquireWithTicket("repeated", 3, 2)
		gone, _ := n1.submit(acquireCommand("a", 1, time.Hour), hourAcquireWithTicket("b", 2, 1), repeated)
		gone.Close()
		_, sink := n1.submit(retryOf(repeated), acquireCommand("patient", 4, time.Hour))
		n1.OnJournalError(errDiskFull)
		passGrace(n2)
		wantReplies(t, sink, "3 granted repeated", "4 granted patient", "0 moved ")
		n2.wantHeld(2)
	})
}

// While n1's disk stalls, a partition lets n2 deliver the grant whose first reply still waits at n1.
func TestDiskFailureKeepsAGrantThatAnotherNodeMayHaveDelivered(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n1, n2, links := startDiskPair(t)
		ticketed := hourAcquireWithTicket("k", 1, 1)
		n1.submit(ticketed)
		synctest.Wait()
		for _, l := range links {
			l.setPaused(true)
		}
		fsyncFor(3*time.Second, n2)
		n2.acquire(retryOf(ticketed))
		n1.failAndRecover()
		passGrace(n1)
		n1.wantHeld(1)
	})
}

// n2 takes over, delivers the grant and steps down so quickly that n1 learns of it only from the merge.
func TestDiskFailureKeepsAGrantThatAMergeShowsDelivered(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n1, n2, links := startDiskPair(t)
		ticketed := hourAcquireWithTicket("k", 1, 1)
		n1.submit(ticketed)
		synctest.Wait()
		n1.Step(replica.LinkDown{Link: 1})
		n2.Step(replica.LinkDown{Link: 1})
		n2.Step(replica.DialFailed{Peer: 0, Refused: true})
		n2.acquire(retryOf(ticketed))
		n2.OnJournalError(errDiskFull)
		links[0].setPaused(true) // n2 must not receive a message before its own LinkUp
		n1.Step(replica.LinkUp{Link: 1})
		n2.Step(replica.LinkUp{Link: 1, Dialled: true})
		links[0].setPaused(false)
		time.Sleep(500 * time.Millisecond)
		n1.failAndRecover()
		passGrace(n1)
		n1.wantHeld(1)
	})
}

// The grant is on n1's disk and waits only for n2, which drops out during the switchover. The engine
// opens the gate at the next event, which is the withdrawal.
func TestWithdrawnGrantIsNeverSent(t *testing.T) {
	for name, end := range map[string]replica.Input{"a disk failure": replica.JournalFailing{Failing: true}, "a shutdown": replica.StopRequested{}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n1, n2, _ := startDiskPair(t)
				_, sink := n1.submit(acquireCommand("a", 1, time.Hour), hourAcquireWithTicket("b", 2, 1))
				fsyncFor(50*time.Millisecond, n1)
				n1.Step(end)
				n2.OnJournalError(errDiskFull)
				time.Sleep(10 * time.Second)
				wantReplies(t, sink, "1 moved a", "2 moved b", "0 moved ")
			})
		})
	}
}

func TestRefusedAcquireLeavesNoKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := startDiskNode(t, new(memJournal))
		n.submit(acquireCommand("k", 1, time.Hour))
		n.OnJournalError(errDiskFull)
		if keys := n.Status().Stats.Keys; keys != 0 {
			t.Errorf("the table has %d keys; want none", keys)
		}
	})
}
