//go:build faults

package conformance

import (
	"errors"
	"maps"

	"holdfast/wire"
)

// Short names for what many faults look at.
const (
	isAcquire = wire.OpAcquire
	isRelease = wire.OpRelease
)

var errSabotaged = errors.New("sabotaged")

// faults are clients that are wrong in one way each, by what they do.
var faults = all(connectFaults, matchFaults, moveFaults, dropFaults, releaseFaults, leaseFaults, pingFaults, orderingFaults, boundFaults, cleanupFaults)

// misreadsWelcome returns a reply function that changes every welcome.
func misreadsWelcome(change func(welcome *wire.Reply)) func(*proxy, *wire.Reply) bool {
	return func(_ *proxy, r *wire.Reply) bool {
		if r.Status == wire.StatusWelcome {
			change(r)
		}
		return true
	}
}

func all(tables ...map[string]fault) map[string]fault {
	joined := make(map[string]fault)
	for _, t := range tables {
		maps.Copy(joined, t)
	}
	return joined
}
