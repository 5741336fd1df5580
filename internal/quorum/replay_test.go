package quorum

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/replica"
)

// A leader that steps down with uncommitted events replays its log. That is no snapshot.
func TestReplayKeepsTheReasonForSteppingDown(t *testing.T) {
	c := servingCluster(t)
	leader := c.nodes[0]
	c.dropMessage = func(*pb.Message) bool { return true }
	leader.replicateEvent()
	c.nodes[1].stop()
	c.nodes[2].stop()
	c.run(5 * time.Second)
	if s := leader.Status(); s.Role != replica.Joining || s.Why != replica.WhyNoQuorum {
		t.Errorf("the former leader is %v because of %q", s.Role, s.Why)
	}
}
