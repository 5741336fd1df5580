package daemon

import (
	"cmp"
	"context"
	"slices"
	"time"

	"holdfast/internal/replica"
)

const (
	// diskRoomInterval is how often the node measures its disk.
	diskRoomInterval = 250 * time.Millisecond

	// diskRoomSamples is how many measurements in a row must show less room before the node believes it.
	// A file system may free the space of a removed file late.
	diskRoomSamples = 3
)

func (d *Daemon) storesLocks() bool { return d.journal != nil || d.raftWrites != nil }

func (d *Daemon) measureDiskRoom() replica.DiskRoom {
	if d.journal != nil {
		return d.journal.Room(d.node.StateBytes())
	}
	return d.dataDir.RaftRoom()
}

// followDiskRoom passes what measure returns to report until ctx ends, starting from first.
func followDiskRoom(ctx context.Context, first replica.DiskRoom, measure func() replica.DiskRoom, report func(replica.DiskRoom)) {
	ticker := time.NewTicker(diskRoomInterval)
	defer ticker.Stop()
	recent := slices.Repeat([]replica.DiskRoom{first}, diskRoomSamples)
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		recent = append(slices.Delete(recent, 0, 1), measure())
		report(slices.MaxFunc(recent, func(a, b replica.DiskRoom) int { return cmp.Compare(a.StateBytes, b.StateBytes) }))
	}
}

// startDiskRoom sets the node's first limit. It must run before the node serves or tells its peers.
func (d *Daemon) startDiskRoom(ctx context.Context) {
	first := d.measureDiskRoom()
	d.node.SetDiskRoom(first)
	d.goroutines.Go(func() { followDiskRoom(ctx, first, d.measureDiskRoom, d.node.SetDiskRoom) })
}
