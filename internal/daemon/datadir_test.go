//go:build unix

package daemon

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/quorum"
	"holdfast/internal/quorum/store"
)

func TestReplacedRaftLogIsRefusedOnlyInTheLockedDirectory(t *testing.T) {
	for _, wholeDirectory := range []bool{false, true} {
		path, backup := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "backup")
		dir, _, err := openOSDataDir(path, false)
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		appendEntry := func(index uint64) error {
			term := new(uint64(1))
			return dir.SaveRaft(&quorum.Persist{
				Identity: quorum.Identity{Cluster: 0x1122334455667788, Member: 9},
				Entries:  []*pb.Entry{{Index: &index, Term: term}}, State: &pb.HardState{Term: term},
			})
		}
		from, to := store.Dir(backup), store.Dir(path)
		if wholeDirectory {
			from, to = backup, path
		}
		_, _, err = dir.OpenRaftLog("n1", slog.New(slog.DiscardHandler))
		err = errors.Join(err, appendEntry(1), os.CopyFS(backup, os.DirFS(path)), appendEntry(2), dir.CheckRaftLog())
		if err = errors.Join(err, os.Rename(to, to+".1"), os.Rename(from, to)); err != nil {
			t.Fatal(err)
		}
		noticed, refusal := dir.CheckRaftLog(), refuseIncompleteLog(path)
		if noticed == nil || (refusal == nil) != wholeDirectory {
			t.Errorf("whole directory %t: the check returned %v, and the next start %v", wholeDirectory, noticed, refusal)
		}
	}
}
