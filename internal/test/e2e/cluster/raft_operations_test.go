//go:build linux

package cluster

import (
	"bytes"
	"crypto/sha256"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// timedLock is a lock whose holder and deadline have to survive an operation.
type timedLock struct {
	key               string
	token             uint64
	sentAt, grantedAt time.Time
}

func (n *node) acquireTimedLock(key string) timedLock {
	asked := time.Now()
	token := n.callAPI("/v1/acquire", lockRequest{Key: key, Try: true, Lease: longLease.Seconds()}).Token
	return timedLock{key, token, asked, time.Now()}
}

// expectLockIntact checks the holder and that the lease is no shorter. It returns by how much the lease has grown.
func (n *node) expectLockIntact(l timedLock) (grown time.Duration) {
	n.t.Helper()
	limit := longLease - time.Since(l.grantedAt)
	holders := n.callAPI("/v1/lock?key="+l.key, nil).Holders
	least := longLease - time.Since(l.sentAt) - time.Millisecond // the API rounds to milliseconds
	if len(holders) != 1 || holders[0].Token != l.token || holders[0].Lease < least.Seconds() {
		n.t.Fatalf("%s has %+v on %s, want token %d for %v", n.name, holders, l.key, l.token, least)
	}
	if next := n.acquireTimedLock(randomTicket()); next.token <= l.token {
		n.t.Errorf("token %d follows %d", next.token, l.token)
	}
	return time.Duration(holders[0].Lease*float64(time.Second)) - limit
}

func TestRaftGracefulStopAndFailback(t *testing.T) {
	t.Parallel()
	s, _ := startRaft(t, 3, "HOLDFAST_PREEMPT=true", "HOLDFAST_TAKEBACK_DELAY=300ms")
	first := s.nodes[0]
	s.awaitStable(first)
	l := startLoad(t, s, time.Minute)
	if code := first.stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	second := s.awaitLeader(s.nodesExcept(first)...)
	l.awaitGrants(t, 100)
	mark := second.proc.Log.Mark()
	first.start()
	s.awaitStable(first)
	l.finishAndCheck()
	for _, change := range second.proc.Log.LinesSince(mark, isRoleChange) {
		if change.Field("role") == "joining" {
			t.Errorf("the failback made %s replay its log: %s", second.name, change.Text)
		}
	}
}

func TestRaftMembership(t *testing.T) {
	t.Parallel()
	s := newCluster(t, 4, raftMode, noFailback)
	s.assignDataDirs()
	all := s.nodes
	s.nodes = all[:3]
	for _, n := range s.nodes {
		n.setEnv("HOLDFAST_PEERS", s.peerList())
	}
	lock := s.startStoppedNodes().acquireTimedLock("k")
	replaced, removed, added := all[0], all[1], all[3]

	t.Log("add a node")
	s.nodes = all
	for _, n := range all[:3] {
		n.stop()
		n.setEnv("HOLDFAST_PEERS", s.peerList())
		n.start()
		s.awaitLeader(all[:3]...)
	}
	s.startStoppedNodes().awaitVoters(4)
	s.switchOver(added)
	added.expectLockIntact(lock)

	t.Log("replace the founder's disk")
	replaced.kill()
	replaced.setEnv("HOLDFAST_DATA_DIR", t.TempDir())
	s.startStoppedNodes().awaitVoters(4)
	s.switchOver(replaced)
	replaced.expectLockIntact(lock)

	t.Log("remove a node from the middle of the list")
	replaced.runCLI(false, "stop it first", "member", "remove", removed.name, "--yes")
	mark := replaced.proc.Log.Mark()
	removed.stop()
	replaced.awaitPeerEvent(removed, "peer down", mark)
	added.runCLI(true, "was removed", "member", "remove", removed.name, "--yes")
	replaced.awaitVoters(3)
	s.nodes = s.nodesExcept(removed)
	for _, n := range s.nodes { // the ranks change, so all nodes must stop together
		n.proc.Signal(syscall.SIGTERM)
		n.setEnv("HOLDFAST_PEERS", s.peerList())
	}
	for _, n := range s.nodes {
		if code := n.proc.Wait(); code != 0 {
			t.Errorf("%s exited with code %d", n.name, code)
		}
	}
	s.startStoppedNodes()

	t.Log("two of the remaining three are a majority")
	replaced.kill()
	leader := s.awaitLeader(s.nodesExcept(replaced)...)
	leader.expectLockIntact(lock)
	leader.runCLI(false, "at least 3 are required", "member", "remove", replaced.name, "--yes")
}

func TestRaftMigration(t *testing.T) {
	t.Parallel()
	const keys, downtime = 5000, 2 * time.Second
	s := newCluster(t, 3)
	s.assignDataDirs()
	s.start()
	lock := s.nodes[0].acquireTimedLock("k")
	s.nodes[0].acquireMany("many/", keys)
	for _, n := range slices.Backward(s.nodes) {
		n.stop()
		n.env = append(n.env, raftMode, noFailback)
	}
	time.Sleep(downtime) // must count against the lease
	check := func(leader *node) {
		t.Helper()
		if grown, held := leader.expectLockIntact(lock), leader.state().Held; grown > downtime*3/4 || held < keys+2 {
			t.Errorf("%s holds %d locks, and the lease grew by %v", leader.name, held, grown)
		}
	}
	check(s.startStoppedNodes())
	for _, n := range s.nodes {
		n.awaitLog("journal.old")
	}
	s.killAll()
	s.nodes[1].start()
	s.nodes[2].start()
	check(s.awaitLeader(s.nodes[1:]...))
}

func TestRaftWithoutMajority(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			// A long failure-detection timeout ensures that no response is caused by a timeout.
			s, leader := startRaft(t, 3, "HOLDFAST_SUSPICION=30s")
			lock, survivor := leader.acquireTimedLock("k"), leader
			if role == "follower" {
				survivor = s.nodesExcept(leader)[0]
			}
			survivor.runCLI(true, "3 of 3 voters reachable", "status")
			for _, n := range s.nodesExcept(survivor) {
				n.kill()
			}
			for name, dial := range transports {
				got, err := survivor.connect(t, dial).do(timeoutContext(t), lockRequest{Op: "acquire", Key: "other", Lease: 30})
				if err == nil || !strings.Contains(err.Error(), "not served") {
					t.Errorf("%s: %+v, %v", name, got, err)
				}
			}
			harness.Poll(t, "a 503 that names the missing voters", func() bool {
				code, body, _ := survivor.get("/v1/lock?key=k")
				return code == http.StatusServiceUnavailable && strings.Contains(body, "1 of 3 voters reachable")
			})
			if survivor.returnsOK("/readyz") {
				t.Error("it is ready")
			}
			survivor.runCLI(false, "1 more needed", "status")
			back := s.nodesExcept(survivor)[0]
			back.start()
			s.awaitLeader(survivor, back).expectLockIntact(lock)
		})
	}
}

// A node that was reinstalled without the mode setting must not serve beside the Raft cluster.
func TestRaftRefusesMixedModes(t *testing.T) {
	t.Parallel()
	s, leader := startRaft(t, 3)
	lock, stray := leader.acquireTimedLock("k"), s.nodes[0]
	stray.stop()
	stray.env = append(stray.env, "HOLDFAST_CLUSTER_MODE=priority", "HOLDFAST_DATA_DIR="+t.TempDir(), harness.DefaultFailureTimeout, "HOLDFAST_START_GRACE=1100ms")
	stray.start()
	for _, n := range s.nodes {
		n.awaitLog("set HOLDFAST_CLUSTER_MODE alike")
	}
	time.Sleep(2 * time.Second) // past its start grace
	stray.expectStatus(stray.mustDial(), harness.Try(lock.key, longLease), wire.StatusMoved)
	s.awaitLeader(s.nodesExcept(stray)...).expectLockIntact(lock)
}

func TestRaftRefusesAnUnusableLog(t *testing.T) {
	t.Parallel()
	s, leader := startRaft(t, 3)
	lock := leader.acquireTimedLock("damage-here")
	leader.expectLockIntact(lock) // the damage must not look like a torn last write
	leader.kill()
	n, dir := leader, filepath.Join(leader.dataDir(), "raft")
	refused := func(advice ...string) {
		t.Helper()
		before := fileChecksums(t, dir)
		n.start()
		n.expectFailure(advice...)
		if !maps.Equal(before, fileChecksums(t, dir)) {
			t.Errorf("%s changed", dir)
		}
	}
	n.setEnv("HOLDFAST_CLUSTER_MODE", "priority")
	refused("holds a Raft log", "set HOLDFAST_CLUSTER_MODE=raft")

	n.setEnv("HOLDFAST_CLUSTER_MODE", "raft")
	segment := filepath.Join(dir, "0000000000000000-0000000000000000.wal")
	data, err := os.ReadFile(segment)
	if err == nil {
		data[bytes.Index(data, []byte(lock.key))] ^= 1
		err = os.WriteFile(segment, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	refused("is damaged", "move raft/ out")

	if err := os.Rename(dir, filepath.Join(t.TempDir(), "raft")); err != nil {
		t.Fatal(err)
	}
	s.startStoppedNodes()
	s.switchOver(n)
	n.expectLockIntact(lock)
}

func fileChecksums(t *testing.T, dir string) map[string][sha256.Size]byte {
	sums := map[string][sha256.Size]byte{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		sums[path] = sha256.Sum256(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sums
}
