package params

import (
	"errors"
	"strconv"
	"time"

	"holdfast/internal/node"
)

// DefaultHoldersWait is how long a query with a cursor waits for a change.
const DefaultHoldersWait = 25 * time.Second

// Holders is the schema of a query for a key's holders.
var Holders = Schema[node.HoldersQuery]{
	Required("key", func(in *node.HoldersQuery) *string { return &in.Key }, Key),
	Optional("after", func(in *node.HoldersQuery) *uint64 { return &in.After }, holdersCursor),
	Optional("wait", func(in *node.HoldersQuery) *time.Duration { return &in.Wait }, holdersWait),
	Optional("own", func(in *node.HoldersQuery) *bool { return &in.Own }, Bool),
}

// holdersWait turns 0 into the shortest wait, because a zero field means the default.
func holdersWait(v Value) (time.Duration, error) {
	d, err := DurationUpTo(node.MaxHoldersWait)(v)
	return max(d, time.Nanosecond), err
}

func holdersCursor(v Value) (uint64, error) {
	n, err := strconv.ParseUint(v.text, 16, 64)
	if err != nil || len(v.text) != 16 || v.kind > kindString {
		return 0, errors.New("must be the cursor of an earlier response")
	}
	return n, nil
}
