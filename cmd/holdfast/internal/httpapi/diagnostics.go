package httpapi

import "time"

// History is a page of GET /v1/history, with its items decoded as T.
type History[T any] struct {
	Items      []T                  `json:"items"`
	NextCursor *string              `json:"next_cursor"`
	KeptSince  map[string]time.Time `json:"kept_since"` // nil: history is disabled
}

// Record is a hold or a wait that has ended. Durations are in seconds.
type Record struct {
	Key     string    `json:"key"`
	Owner   string    `json:"owner"`
	Remote  string    `json:"remote"`
	Token   uint64    `json:"token"`
	EndedAt time.Time `json:"ended_at"`
	Waited  float64   `json:"waited"`
	HeldFor *float64  `json:"held_for"`
	Outcome string    `json:"outcome"`
	Weight  int       `json:"weight"`

	Resource    string `json:"resource"`
	SlotNumbers []int  `json:"slot_numbers"`
}

// Owner is the response of GET /v1/owner.
type Owner struct {
	Name  string `json:"name"`
	Holds []struct {
		Key     string `json:"key"`
		Waiters int    `json:"waiters"`
		Holder
	} `json:"holds"`
	Waits          []Wait `json:"waits"`
	HoldsTotal     int    `json:"holds_total"`
	Chain          []Link `json:"chain"`
	ChainTruncated bool   `json:"chain_truncated"`
}

// Wait is one of an owner's waits. It has no Link if only disabled resources block it.
type Wait struct {
	Key        string  `json:"key"`
	Position   int     `json:"position"`
	WaitingFor float64 `json:"waiting_for"`
	Resource   string  `json:"resource"` // the pattern

	Disabled *struct{ Resource, Reason string } `json:"disabled"` // one of the matches, if all are disabled
}

// SimilarOwners is the response of GET /v1/similar-owners.
type SimilarOwners struct {
	Known   bool     `json:"known"`
	Similar []string `json:"similar"`
}

// Link is one step in a wait-for chain: Owner waits for Key and is blocked by Blocker.
type Link struct {
	Depth      int     `json:"depth"`
	Owner      string  `json:"owner"`
	Key        string  `json:"key"`
	Position   int     `json:"position"`
	WaitingFor float64 `json:"waiting_for"`
	Resource   string  `json:"resource"` // the pattern
	Blocker    string  `json:"blocker"`
	State      string  `json:"state"`
	Holder     *Holder `json:"holder"` // nil: the blocker is a waiter

	Shared    bool `json:"shared"`
	Slots     int  `json:"slots"` // the waiter's own limit
	Weight    int  `json:"weight"`
	KeySlots  int  `json:"key_slots"`
	SlotsUsed int  `json:"slots_used"`
	Readers   int  `json:"readers"`
}

// Deadlocks is the response of GET /v1/deadlocks.
type Deadlocks struct {
	Items []struct {
		Owners []string                      `json:"owners"`
		Since  time.Time                     `json:"since"`
		Cycle  []struct{ Owner, Key string } `json:"cycle"`

		Truncated bool `json:"truncated"` // Owners or Cycle may be incomplete
	} `json:"items"`
	Total int `json:"total"`
}

// HotKeys is the response of GET /v1/hot-keys.
type HotKeys struct {
	Waited        []HotKey   `json:"waited"`
	Expiries      []HotKey   `json:"expiries"`
	Timeouts      []HotKey   `json:"timeouts"`
	CompleteSince *time.Time `json:"complete_since"` // nil: history is disabled
}

// HotKey has the totals of one key.
type HotKey struct {
	Key      string  `json:"key"`
	Waited   float64 `json:"waited"`
	Expiries int     `json:"expiries"`
	Timeouts int     `json:"timeouts"`
}
