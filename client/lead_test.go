package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// The work loses a second lock. A leader's lock that is "released" ends without a notice.
func TestLeadJudgesByItsOwnLock(t *testing.T) {
	for _, ownEnd := range []string{"", "forced", "released"} {
		for _, work := range []string{"returns the error", "releases and returns the error", "releases and returns nil"} {
			t.Run(ownEnd+"/"+work, func(t *testing.T) {
				inBubble(t, 1, func(h *harness) {
					terms := 0
					err := h.dial().Lead(h.Context(), "boss", func(ctx context.Context, own *Lock) error {
						terms++
						if terms > 1 {
							return nil
						}
						err := h.client.Do(ctx, "jobs", func(_ context.Context, job *Lock) error {
							h.table().End(job.Token(), "forced")
							if ownEnd != "" {
								h.table().End(own.Token(), ownEnd)
							}
							synctest.Wait()
							return nil
						})
						if work != "returns the error" {
							_ = own.Release(ctx)
						}
						if work == "releases and returns nil" {
							return nil
						}
						return err
					})
					again := ownEnd != ""
					if (terms == 2) != again || errors.Is(err, ErrNotHeld) != (!again && work != "releases and returns nil") {
						h.Errorf("%d terms, error %v", terms, err)
					}
				})
			})
		}
	}
}
