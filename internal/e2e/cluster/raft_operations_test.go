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

	"holdfast/wire"
)

// timedLock is a lock whose holder and deadline have to survive an operation.
type timedLock struct {
	key            string
	token          uint64
	asked, granted time.Time
}

func (n *node) takeTimed(key string) timedLock {
	asked := time.Now()
	token := n.call("/v1/acquire", lockRequest{Key: key, Try: true, Lease: longHold.Seconds()}).Token
	return timedLock{key, token, asked, time.Now()}
}

// expectIntact checks the holder and that the lease is no shorter. It returns by how much the lease has grown.
func (n *node) expectIntact(l timedLock) (grown time.Duration) {
	n.t.Helper()
	most := longHold - time.Since(l.granted)
	holders := n.call("/v1/lock?key="+l.key, nil).Holders
	least := longHold - time.Since(l.asked) - time.Millisecond // the API rounds
	if len(holders) != 1 || holders[0].Token != l.token || holders[0].Lease < least.Seconds() {
		n.t.Fatalf("%s has %+v on %s, want token %d for %v", n.name, holders, l.key, l.token, least)
	}
	if next := n.takeTimed(randomTicket()); next.token <= l.token {
		n.t.Errorf("token %d follows %d", next.token, l.token)
	}
	return time.Duration(holders[0].Lease*float64(time.Second)) - most
}

func TestRaftGracefulStopAndFailback(t *testing.T) {
	t.Parallel()
	s, _ := startRaft(t, 3, "HOLDFAST_PREEMPT=true", "HOLDFAST_TAKEBACK_DELAY=300ms")
	first := s.nodes[0]
	s.settled(first)
	l := startLoad(t, s, time.Minute)
	if code := first.stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	second := s.leaderOf(s.others(first)...)
	l.more(t, 100)
	mark := second.life.mark()
	first.start()
	s.settled(first)
	l.finish()
	for _, change := range second.life.since(mark, isRole) {
		if change.Role == "joining" {
			t.Errorf("the failback made %s replay its log: %s", second.name, change.text)
		}
	}
}

func TestRaftMembership(t *testing.T) {
	t.Parallel()
	s := newSet(t, 4, raftMode, noFailback, steadyLeader)
	s.giveDataDirs()
	all := s.nodes
	s.nodes = all[:3]
	for _, n := range s.nodes {
		n.setting("HOLDFAST_PEERS", s.peers())
	}
	lock := s.startStopped().takeTimed("k")
	replaced, removed, added := all[0], all[1], all[3]

	t.Log("add a node")
	s.nodes = all
	for _, n := range all[:3] {
		n.stop()
		n.setting("HOLDFAST_PEERS", s.peers())
		n.start()
		s.leaderOf(all[:3]...)
	}
	s.startStopped().awaitVoters(4)
	s.switchOver(added)
	added.expectIntact(lock)

	t.Log("replace the founder's disk")
	replaced.kill()
	replaced.setting("HOLDFAST_DATA_DIR", t.TempDir())
	s.startStopped().awaitVoters(4)
	s.switchOver(replaced)
	replaced.expectIntact(lock)

	t.Log("remove a node from the middle of the list")
	replaced.runCLI(false, "stop it first", "member", "remove", removed.name, "--yes")
	mark := replaced.life.mark()
	removed.stop()
	replaced.awaitPeer(removed, "peer down", mark)
	added.runCLI(true, "was removed", "member", "remove", removed.name, "--yes")
	replaced.awaitVoters(3)
	s.nodes = s.others(removed)
	for _, n := range s.nodes { // the ranks change, so all stop at once
		n.life.signal(t, syscall.SIGTERM)
		n.setting("HOLDFAST_PEERS", s.peers())
	}
	for _, n := range s.nodes {
		if code := n.life.exit(t); code != 0 {
			t.Errorf("%s exited with code %d", n.name, code)
		}
	}
	s.startStopped()

	t.Log("two of the remaining three are a majority")
	replaced.kill()
	leader := s.leaderOf(s.others(replaced)...)
	leader.expectIntact(lock)
	leader.runCLI(false, "at least 3 are required", "member", "remove", replaced.name, "--yes")
}

func TestRaftMigration(t *testing.T) {
	t.Parallel()
	const keys, downtime = 5000, 2 * time.Second
	s := newSet(t, 3, "HOLDFAST_JOURNAL=always", steadyLeader)
	s.giveDataDirs()
	s.start()
	lock := s.nodes[0].takeTimed("k")
	s.nodes[0].hold("many/", keys)
	for _, n := range slices.Backward(s.nodes) {
		n.stop()
		n.env = append(slices.DeleteFunc(n.env, func(v string) bool { return v == "HOLDFAST_JOURNAL=always" }), raftMode, noFailback)
	}
	time.Sleep(downtime) // it has to count against the lease
	check := func(leader *node) {
		t.Helper()
		if grown, held := leader.expectIntact(lock), leader.state().Held; grown > downtime*3/4 || held < keys+2 {
			t.Errorf("%s holds %d locks, and the lease grew by %v", leader.name, held, grown)
		}
	}
	check(s.startStopped())
	for _, n := range s.nodes {
		n.awaitLog("journal.old")
	}
	s.killAll()
	s.nodes[1].start()
	s.nodes[2].start()
	check(s.leaderOf(s.nodes[1:]...))
}

func TestRaftWithoutMajority(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			// No response can come from a timeout.
			s, leader := startRaft(t, 3, "HOLDFAST_SUSPICION=30s")
			lock, survivor := leader.takeTimed("k"), leader
			if role == "follower" {
				survivor = s.others(leader)[0]
			}
			survivor.runCLI(true, "3 of 3 voters reachable", "status")
			for _, n := range s.others(survivor) {
				n.kill()
			}
			for name, dial := range transports {
				got, err := survivor.connect(t, dial).do(withPatience(t), lockRequest{Op: "acquire", Key: "other"})
				if err == nil || !strings.Contains(err.Error(), "not served") {
					t.Errorf("%s: %+v, %v", name, got, err)
				}
			}
			pollUntil(t, "a 503 that names the missing voters", func() bool {
				code, body, _ := survivor.get("/v1/lock?key=k")
				return code == http.StatusServiceUnavailable && strings.Contains(body, "1 of 3 voters reachable")
			})
			if survivor.affirms("/readyz") {
				t.Error("it is ready")
			}
			survivor.runCLI(false, "1 more needed", "status")
			back := s.others(survivor)[0]
			back.start()
			s.leaderOf(survivor, back).expectIntact(lock)
		})
	}
}

// A node that was reinstalled without the mode setting must not serve beside the Raft cluster.
func TestRaftRefusesMixedModes(t *testing.T) {
	t.Parallel()
	s, leader := startRaft(t, 3)
	lock, stray := leader.takeTimed("k"), s.nodes[0]
	stray.stop()
	stray.env = append(stray.env, "HOLDFAST_CLUSTER_MODE=priority", "HOLDFAST_DATA_DIR="+t.TempDir(), "HOLDFAST_SUSPICION=1s", "HOLDFAST_START_GRACE=1100ms")
	stray.start()
	for _, n := range s.nodes {
		n.awaitLog("set HOLDFAST_CLUSTER_MODE alike")
	}
	time.Sleep(2 * time.Second) // past its start grace
	stray.done(stray.must(), try(lock.key, longHold), wire.StatusMoved)
	s.leaderOf(s.others(stray)...).expectIntact(lock)
}

func TestRaftRefusesAnUnusableLog(t *testing.T) {
	t.Parallel()
	s, leader := startRaft(t, 3)
	lock := leader.takeTimed("damage-here")
	leader.expectIntact(lock) // the damage must not look like a torn last write
	leader.kill()
	n, dir := leader, filepath.Join(leader.dataDir(), "raft")
	refused := func(advice ...string) {
		t.Helper()
		before := checksums(t, dir)
		n.start()
		n.expectFailure(advice...)
		if !maps.Equal(before, checksums(t, dir)) {
			t.Errorf("%s changed", dir)
		}
	}
	n.setting("HOLDFAST_CLUSTER_MODE", "priority")
	refused("holds a Raft log", "set HOLDFAST_CLUSTER_MODE=raft")

	n.setting("HOLDFAST_CLUSTER_MODE", "raft")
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
	s.startStopped()
	s.switchOver(n)
	n.expectIntact(lock)
}

func checksums(t *testing.T, dir string) map[string][sha256.Size]byte {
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
