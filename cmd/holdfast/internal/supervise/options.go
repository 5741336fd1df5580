package supervise

import "time"

// Platform is what a system can do.
type Platform struct {
	// HasSignals means that a job can be asked to stop. Otherwise every signal to all its processes kills them.
	HasSignals bool
}

// LostPolicy is the value of --on-lost: what happens to the command when its lock is lost.
type LostPolicy string

const (
	OnLostTerm   LostPolicy = "term"
	OnLostKill   LostPolicy = "kill"
	OnLostIgnore LostPolicy = "ignore"
)

// Options are the flags of run that matter once the command has started.
type Options struct {
	Platform
	Schedule      Schedule
	OnLost        LostPolicy
	KillAfter     time.Duration
	MaxHold       time.Duration // 0 = unlimited
	ReleaseOnExit bool
	Key           string // the first one given, for messages

	OnContended     Signal // 0 = none
	OnContendedName string
}
