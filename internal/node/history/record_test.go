package history

import (
	"bytes"
	"testing"
	"time"

	"holdfast/internal/locks"
)

// Batches are reused, and Add does not clear the memory of a record.
func TestAddOverwritesEveryByte(t *testing.T) {
	for _, end := range []locks.Ending{
		{Key: []byte("k"), Origin: &locks.Origin{}},
		{Key: []byte("k"), Origin: &locks.Origin{Owner: "o", Remote: "r", Identity: "i"}, Token: 7, Weight: 1, Slot: 2, Waited: time.Second},
	} {
		var fresh Batch
		reused := Batch(bytes.Repeat([]byte{0xFF}, maxRecordBytes))[:0]
		fresh.Add(&end)
		reused.Add(&end)
		if !bytes.Equal(fresh, reused) {
			t.Errorf("got % x, want % x", reused, fresh)
		}
		got := packedRecord(reused).unpack(func(locks.Time) time.Time { return time.Time{} })
		if got.Key != "k" || got.Owner != end.Origin.Owner || got.Remote != end.Origin.Remote || got.Identity != end.Origin.Identity {
			t.Errorf("got %+v from %+v", got, end.Origin)
		}
	}
}
