package child

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// guardianComm is the process name of a guardian that accepts delegated signals. It must not
// contain "holdfast", or `pkill holdfast` would kill the guardian together with its parent.
const guardianComm = "hf-guardian"

// delegatedSignalBase + n is the real-time signal that asks a guardian for SignalAll(n). Like
// guardianComm, it must stay compatible with other versions of this program.
const delegatedSignalBase syscall.Signal = 40

var realTimeCarriers = carriers{
	unix.SIGHUP: delegatedSignalBase + unix.SIGHUP, unix.SIGINT: delegatedSignalBase + unix.SIGINT,
	unix.SIGQUIT: delegatedSignalBase + unix.SIGQUIT, unix.SIGTERM: delegatedSignalBase + unix.SIGTERM,
}

func setGuardianComm() {
	_ = os.WriteFile("/proc/self/comm", []byte(guardianComm), 0) // without the name, outer guardians signal the job directly
}
