package child

import (
	"errors"

	"golang.org/x/sys/unix"
)

var errNoProc = errors.New("/proc is not mounted for this PID namespace")

// CheckTracking returns an error if the descendants of a command cannot be found reliably.
func CheckTracking() error {
	switch {
	case !procUsable():
		return errNoProc
	case !becomeSubreaper():
		return checkPolling()
	case !hasChildrenFiles():
		return errors.New("the kernel lacks CONFIG_PROC_CHILDREN")
	case isHidden(1), hidepidApplies(): // in a container, PID 1 may be visible
		return errors.New("/proc hides processes (hidepid)")
	}
	return nil
}

// becomeSubreaper fails under QEMU's user emulation, for example.
func becomeSubreaper() bool {
	return !macLogic && unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == nil
}

func bestTracking() tracking {
	t := polling
	if becomeSubreaper() {
		t = tracking{
			mode:       "subreaper",
			start:      func(c *Command, d Deadline) (tree, error) { return startTree(c, d) },
			executable: func() (string, error) { return "/proc/self/exe", nil },
			carriers:   realTimeCarriers,
			announce:   setGuardianComm,
		}
	}
	t.blind = !procUsable()
	return t
}
