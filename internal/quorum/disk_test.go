package quorum

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/replica"
)

// A node that the majority needs never ignores Raft, so only the limit ends the growth.
func TestHungDiskQueuesLimitedResponses(t *testing.T) {
	c := servingCluster(t)
	leader, follower := c.nodes[0], c.nodes[1]
	c.nodes[2].stop()
	follower.slowDisk = true
	leader.replicateEvent()
	c.run(2 * time.Second)
	term := new(leader.hardState.GetTerm())
	for range 2 * maxQueuedResponses {
		leader.sendRaftMessage(follower, &pb.Message{Type: pb.MsgApp.Enum(), Term: term, LogTerm: term, Index: new(leader.lastIndex())})
	}
	if queued := len(follower.disk.responsesAfterNext); queued != maxQueuedResponses {
		t.Errorf("%d responses wait for the disk", queued)
	}
	follower.sync()
	c.run(time.Second)
	if !leader.MayServe(c.now) || !leader.isIdleLeader() {
		t.Errorf("the event has not committed: %s", leader.IneligibleReason())
	}
}

func TestInfoWithoutAWriteTimeIsAccepted(t *testing.T) {
	c := servingCluster(t)
	n, sender := c.nodes[0], c.nodes[1]
	body := append(appendUints([]byte{formatVersion, kindInfo}, sender.id.Cluster, sender.id.Member, 0, 0), 1, 1, 0, 1)
	n.step(replica.Received{Link: n.mesh.Link(sender.rank), Data: replica.AppendMessage(nil, &replica.Envelope{Body: body})})
	if disk := n.reportedDisk(sender.id.Member); disk != replica.DiskSlow {
		t.Errorf("the sender's disk is %q", disk)
	}
}

func TestSmallDiskOfAFollowerShortensTheLog(t *testing.T) {
	c := servingCluster(t)
	const room = 2000
	c.nodes[2].SetNotice(replica.Notice{Room: replica.DiskRoom{StateBytes: room}})
	for range 50 {
		c.nodes[0].replicateEvent()
	}
	if size := c.nodes[2].Quorum().LogBytes; size > 2*room {
		t.Errorf("the log has %d bytes", size)
	}
}
