package history

import (
	"time"

	"holdfast/internal/locks"
)

// Class is a kind of record. Each class has its own share of the memory, so a flood of
// one kind cannot evict another.
type Class uint8

const (
	Long      Class = iota // released; wait and hold together took at least longFrom
	Medium                 // released; at least mediumFrom
	Abnormal               // a hold that ended without a release
	Ungranted              // a wait that ended without a grant
	Contended              // released sooner than Medium, after a wait
	Short                  // released sooner than Medium, without a wait
	numClasses
)

const (
	longFrom   = 10 * time.Second
	mediumFrom = 100 * time.Millisecond
)

var classes = [numClasses]struct {
	name    string
	eighths int64 // of the memory limit
}{
	Long: {"long", 2}, Medium: {"medium", 2}, Abnormal: {"abnormal", 1},
	Ungranted: {"ungranted", 1}, Contended: {"contended", 1}, Short: {"short", 1},
}

func (c Class) String() string { return classes[c].name }

func classOf(end *locks.Ending) Class {
	switch total := end.Waited + end.Held; {
	case end.Token == 0:
		return Ungranted
	case end.Reason != locks.ByRelease:
		return Abnormal
	case total >= longFrom:
		return Long
	case total >= mediumFrom:
		return Medium
	case end.Waited > 0:
		return Contended
	}
	return Short
}
