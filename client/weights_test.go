package client_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"holdfast/client"
	"holdfast/client/holdfasttest"
)

func TestWeights(t *testing.T) {
	s := holdfasttest.New(t)
	c, ctx := s.Client(), t.Context()
	take := func(slots, weight int, more ...client.AcquireOption) (*client.Lock, error) {
		return c.TryAcquire(ctx, "gpu", append(more, client.WithSlots(slots), client.WithWeight(weight))...)
	}
	expect := func(l *client.Lock, err error) func(want ...int) *client.Lock {
		return func(want ...int) *client.Lock {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			if lowest, _ := l.Slot(); !slices.Equal(l.SlotNumbers(), want) || lowest != want[0] {
				t.Fatalf("slots %v from %d, want %v", l.SlotNumbers(), lowest, want)
			}
			return l
		}
	}
	first := expect(take(8, 1))(0)
	expect(take(8, 2, client.BoundToConnection()))(1, 2)
	if err := first.Release(ctx); err != nil {
		t.Fatal(err)
	}
	ticket := client.WithTicket([16]byte{1})
	expect(take(8, 3, ticket, client.WithoutAutoExtend()))(0, 3, 4)
	expect(take(8, 1, ticket, client.WithoutAutoExtend()))(0, 3, 4)
	if _, err := take(8, 4); !errors.Is(err, client.ErrNotAcquired) {
		t.Errorf("4 of 3 free slots: %v", err)
	}
	state, err := c.Holders(ctx, "gpu")
	if err != nil || state.SlotsUsed != 5 || len(state.Holders) != 2 || state.Holders[1].Weight != 3 || !slices.Equal(state.Holders[1].SlotNumbers(), []int{0, 3, 4}) {
		t.Errorf("%+v, %v", state, err)
	}

	batch, err := c.TryAcquireEach(ctx, []string{"a", "b"}, client.WithSlots(300), client.WithWeight(256))
	if err != nil || len(batch[0].SlotNumbers()) != 256 || batch[1].SlotNumbers()[255] != 255 {
		t.Errorf("a batch of the highest weight: %v, %v", batch, err)
	}
	plain, err := c.TryAcquireEach(ctx, []string{"c", "d"}, client.WithSlots(2)) // batches reuse their results
	expect(plain[0], err)(0)

	for _, bad := range [][2]int{{8, 0}, {8, 9}, {300, 257}} {
		if _, err := take(bad[0], bad[1]); err == nil || !strings.Contains(err.Error(), "WithWeight: ") {
			t.Errorf("weight %d of %d: %v", bad[1], bad[0], err)
		}
	}
	if _, err := take(1, 2, client.Shared()); err == nil || !strings.Contains(err.Error(), "WithWeight: not allowed with Shared") {
		t.Errorf("a shared lock with a weight: %v", err)
	}
}
