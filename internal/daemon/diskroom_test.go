package daemon

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"holdfast/internal/replica"
)

func TestOnlyALastingLossOfRoomCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		measured, want := []int64{1, 9, 2, 2, 2, 5}, []int64{9, 9, 9, 9, 2, 5}
		var got []int64
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		measure := func() replica.DiskRoom { return replica.DiskRoom{StateBytes: measured[len(got)]} }
		followDiskRoom(ctx, replica.DiskRoom{StateBytes: 9}, measure, func(r replica.DiskRoom) {
			if got = append(got, r.StateBytes); len(got) == len(measured) {
				stop()
			}
		})
		if !slices.Equal(got, want) {
			t.Errorf("reported %v, want %v", got, want)
		}
	})
}
