package history

import (
	"time"

	"holdfast/internal/locks"
)

// Class is a kind of record, as the API and an export name it.
type Class uint8

const (
	Long      Class = iota // released; wait plus hold took at least longThreshold
	Medium                 // released; wait plus hold took at least mediumThreshold
	Abnormal               // a hold that ended without a release
	Ungranted              // a wait that ended without a grant
	Contended              // released within mediumThreshold, after a wait
	Short                  // released within mediumThreshold, without a wait
	numClasses
)

const (
	longThreshold   = 10 * time.Second
	mediumThreshold = 100 * time.Millisecond
)

var classNames = [numClasses]string{
	Long: "long", Medium: "medium", Abnormal: "abnormal", Ungranted: "ungranted", Contended: "contended", Short: "short",
}

func (c Class) String() string { return classNames[c] }

// poolID names a share of the memory. A pool evicts only its own records, so a flood of one kind
// cannot evict another. Each class has the pool with its number, and Abnormal has a second one.
type poolID uint8

const (
	longAbnormal = poolID(numClasses) // of class Abnormal; wait plus hold took at least longThreshold
	numPools     = longAbnormal + 1
)

// poolEighths is each pool's share of the memory limit, in eighths.
var poolEighths = [numPools]int64{Long: 2, Medium: 1, Abnormal: 1, Ungranted: 1, Contended: 1, Short: 1, longAbnormal: 1}

func (e packedRecord) pool() poolID {
	if e.class() == Abnormal && e.waited()+e.held() >= longThreshold {
		return longAbnormal
	}
	return poolID(e.class())
}

func classOf(end *locks.Ending) Class {
	switch total := end.Waited + end.Held; {
	case end.Token == 0:
		return Ungranted
	case end.Reason != locks.ByRelease:
		return Abnormal
	case total >= longThreshold:
		return Long
	case total >= mediumThreshold:
		return Medium
	case end.Waited > 0:
		return Contended
	}
	return Short
}
