package reply

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/internal/locks"
	"holdfast/internal/node"
)

// Holders is the body of the response to a query for a key's holders.
type Holders struct {
	Key     string   `json:"key"`
	Mode    *string  `json:"mode"` // null if there is no holder
	Slots   uint16   `json:"slots"`
	Used    int      `json:"slots_used"`
	Holders []holder `json:"holders"`
	Total   int      `json:"holders_total"`
	Cursor  string   `json:"cursor"`
}

type holder struct {
	HolderName
	HeldSlots
	Token *locks.Token `json:"token"`
	Lease Seconds      `json:"lease"`
}

// HolderName says who holds a key.
type HolderName struct {
	Owner string  `json:"owner"`
	Value *string `json:"value"` // null if there is none

	Resource string `json:"resource,omitempty"`
}

// NewHolders converts the answer to a query for JSON.
func NewHolders(key string, answer *node.Holders) Holders {
	body := Holders{
		Key: key, Mode: ModeName(answer.Mode), Slots: answer.Slots, Used: answer.Used, Holders: make([]holder, len(answer.List)),
		Total: answer.Total, Cursor: fmt.Sprintf("%016x", answer.Cursor),
	}
	for i, h := range answer.List {
		body.Holders[i] = holder{HolderName{h.Owner, NullIfZero(h.Value), h.Resource}, NewHeldSlots(h.Slot, h.MoreSlots), NullIfZero(h.Token), Seconds(h.Lease)}
	}
	return body
}

// HoldersError returns the response to a query that the node has refused, and nil for other errors.
func HoldersError(key string, err error) *Response {
	if refused, ok := errors.AsType[node.RefusedError](err); ok {
		return FailWith(NotAllowed, string(refused), Extensions{Key: key})
	}
	if errors.Is(err, node.ErrTooManyOnConnection) {
		return FailWith(Limit, err.Error(), Extensions{Key: key, Limit: "pending"})
	}
	if errors.Is(err, node.ErrTooManyQueries) {
		return FailWith(Limit, err.Error(), Extensions{Key: key, Limit: "views", Setting: node.LimitViews.Setting()}).With("Retry-After", "1")
	}
	return nil
}

// ModeName returns the name of a key's mode, or nil if it is free.
func ModeName(m locks.Mode) *string {
	if m == locks.ModeFree {
		return nil
	}
	return new(m.String())
}

// HeldSlots describes the slots of a grant.
type HeldSlots struct {
	Slot    *int  `json:"slot"`         // the lowest number; null if there is none
	Numbers []int `json:"slot_numbers"` // never null
	Weight  int   `json:"weight"`
}

// NewHeldSlots converts a grant's slots for JSON.
func NewHeldSlots(lowest locks.Slot, more locks.MoreSlots) HeldSlots {
	held := HeldSlots{Numbers: slices.AppendSeq([]int{}, lowest.All(more)), Weight: more.Weight()}
	if len(held.Numbers) > 0 {
		held.Slot = &held.Numbers[0]
	}
	return held
}

// NullIfZero returns a pointer to v, or nil if v is the zero value.
func NullIfZero[T comparable](v T) *T {
	if v == *new(T) {
		return nil
	}
	return &v
}
