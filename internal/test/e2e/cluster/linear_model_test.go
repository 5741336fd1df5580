//go:build linux

package cluster

import (
	"slices"
	"testing"

	"holdfast/internal/test/harness"

	"github.com/anishathalye/porcupine"
)

// observation is what one request showed about an exclusive lock whose lease does not expire.
//
// A request without a response may take effect at any later time, or never. Leaving it open until the end
// of the history would make the search exponential. It is recorded as an instant when it was sent instead,
// and the model applies its effect when a later observation needs it.
type observation struct {
	kind  observationKind
	token uint64
}

type observationKind string

const (
	sawGrant          observationKind = "granted"
	sawRefusal        observationKind = "refused"
	sawRelease        observationKind = "released"
	sawHolder         observationKind = "holder" // an extension, or a read
	sawUnknownHolder  observationKind = "orphan" // a read of a token that no acquire returned
	sawNotHolder      observationKind = "not holder"
	sawFree           observationKind = "free"
	unansweredAcquire observationKind = "acquire without response"
	unansweredRelease observationKind = "release without response"
)

type lockState struct {
	holderToken         uint64 // 0 = none
	highestToken        uint64
	mayBeReleased       bool // the holder's release got no response, or its grant was never received and may be withdrawn
	unansweredAcquires  int  // acquires without a response that have had no visible effect yet
	blockedByUnanswered bool // such an acquire holds the key or is first in its queue
}

func (s lockState) step(o observation) (bool, lockState) {
	holds, available := s.holderToken == o.token, s.holderToken == 0 || s.mayBeReleased
	free := s
	free.holderToken, free.mayBeReleased = 0, false
	switch o.kind {
	case sawGrant:
		return available && o.token > s.highestToken, lockState{holderToken: o.token, highestToken: o.token, unansweredAcquires: s.unansweredAcquires}
	case sawRefusal:
		if s.holderToken == 0 {
			s = s.applyUnansweredAcquire()
		}
	case sawUnknownHolder:
		if !holds {
			next := lockState{holderToken: o.token, highestToken: o.token, mayBeReleased: true, unansweredAcquires: s.applyUnansweredAcquire().unansweredAcquires}
			return available && o.token > s.highestToken && next.unansweredAcquires >= 0, next
		}
	case sawRelease:
		return holds, free
	case sawHolder:
		return holds, s
	case sawNotHolder:
		if holds {
			return s.mayBeReleased, free
		}
	case sawFree:
		return available, free
	case unansweredAcquire:
		s.unansweredAcquires++
	case unansweredRelease:
		s.mayBeReleased = s.mayBeReleased || holds
	}
	return s.unansweredAcquires >= 0, s
}

// applyUnansweredAcquire lets one acquire that got no response take effect.
func (s lockState) applyUnansweredAcquire() lockState {
	if !s.blockedByUnanswered {
		s.blockedByUnanswered = true
		s.unansweredAcquires--
	}
	return s
}

var lockModel = porcupine.Model{
	Init: func() any { return lockState{} },
	Step: func(state, input, _ any) (bool, any) { return state.(lockState).step(input.(observation)) },
}

// checkLinearizable checks the history of one key against lockModel.
func checkLinearizable(history []porcupine.Operation) (porcupine.CheckResult, porcupine.LinearizationInfo) {
	granted := map[uint64]bool{}
	for _, op := range history {
		if o := op.Input.(observation); o.kind == sawGrant {
			granted[o.token] = true
		}
	}
	history = slices.Clone(history)
	for i, op := range history {
		if o := op.Input.(observation); o.kind == sawHolder && !granted[o.token] {
			history[i].Input = observation{sawUnknownHolder, o.token}
		}
	}
	return porcupine.CheckOperationsVerbose(lockModel, history, harness.Timeout)
}

func TestLockModel(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	for want, histories := range map[porcupine.CheckResult]map[string][]observation{
		porcupine.Ok: {
			"in turn":         {{sawGrant, 1}, {sawRefusal, 0}, {sawHolder, 1}, {sawRelease, 1}, {sawFree, 0}, {sawNotHolder, 1}, {sawGrant, 2}},
			"delayed release": {{sawGrant, 1}, {unansweredRelease, 1}, {sawHolder, 1}, {sawGrant, 2}},
			"delayed acquire": {{unansweredAcquire, 0}, {sawFree, 0}, {sawRefusal, 0}, {sawHolder, 1}, {sawRelease, 1}},
		},
		porcupine.Illegal: {
			"two holders":            {{unansweredAcquire, 0}, {sawGrant, 1}, {sawGrant, 2}},
			"lost grant":             {{sawGrant, 1}, {sawNotHolder, 1}},
			"lost release":           {{unansweredAcquire, 0}, {sawGrant, 1}, {sawRelease, 1}, {sawHolder, 1}},
			"repeated token":         {{sawGrant, 1}, {sawRelease, 1}, {sawGrant, 1}},
			"falling token":          {{sawGrant, 2}, {sawRelease, 2}, {sawGrant, 1}},
			"stale read":             {{sawGrant, 1}, {sawFree, 0}},
			"stale refusal":          {{sawGrant, 1}, {sawRelease, 1}, {sawRefusal, 0}},
			"release of other token": {{sawGrant, 2}, {unansweredRelease, 1}, {sawGrant, 3}},
			"one acquire, two holds": {{unansweredAcquire, 0}, {sawHolder, 1}, {sawHolder, 2}},
		},
	} {
		for name, observations := range histories {
			var history []porcupine.Operation
			for i, o := range observations {
				history = append(history, porcupine.Operation{Input: o, Call: int64(i), Return: int64(i)})
			}
			if got, _ := checkLinearizable(history); got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
		}
	}
}
