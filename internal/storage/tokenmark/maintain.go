package tokenmark

import (
	"context"
	"time"
)

// ReserveAhead is how far ahead of the token clock a mark should be: one second until the next
// write, and one more in case the disk is slow.
const ReserveAhead = 2 * time.Second

const (
	storeInterval  = time.Second // between two writes of the mark
	reportInterval = time.Minute // between two reports of a continuing failure
)

// Maintain passes the mark that nextMark returns to store, once a second and whenever jumped signals, until
// ctx ends. It returns whether a slow disk or a pause has let the clock pass the mark by then.
// After each attempt it calls onStored with the mark, or with 0 if the write failed. It calls report
// with the first error, again every minute while the failure lasts, and with nil on recovery.
func Maintain(ctx context.Context, store func(uint64) error, jumped <-chan struct{}, nextMark func() uint64, onStored func(uint64), report func(error)) (outdated bool) {
	ticker := time.NewTicker(storeInterval)
	defer ticker.Stop()
	var reported time.Time // zero unless writes are failing
	reservedAt := time.Now()
	for {
		select {
		case <-ctx.Done():
		case <-ticker.C:
		case <-jumped:
		}
		if ctx.Err() != nil {
			return time.Since(reservedAt) >= ReserveAhead
		}
		reservedAt = time.Now()
		mark := nextMark()
		err := store(mark)
		if err != nil {
			mark = 0
		}
		onStored(mark)
		switch {
		case err == nil && !reported.IsZero():
			reported = time.Time{}
			report(nil)
		case err != nil && time.Since(reported) >= reportInterval:
			reported = time.Now()
			report(err)
		}
	}
}
