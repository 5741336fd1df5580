package child

import (
	"bytes"
	"strconv"
	"syscall"

	"github.com/prometheus/procfs"
)

// processesWithParent lists the processes whose parent is ppid, in no
// particular order; none if /proc can't be read.
func processesWithParent(ppid int) []int {
	all, _ := procfs.AllProcs()
	var pids []int
	for _, p := range all {
		if stat, err := p.Stat(); err == nil && stat.PPID == ppid {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// caught reads from the text of a status file whether the process has a handler for sig;
// true if it does not say. Package procfs does not parse this field.
func caught(status []byte, sig syscall.Signal) bool {
	_, mask, _ := bytes.Cut(status, []byte("\nSigCgt:\t"))
	mask, _, _ = bytes.Cut(mask, []byte("\n"))
	handlers, err := strconv.ParseUint(string(mask), 16, 64)
	return err != nil || handlers>>(sig-1)&1 == 1
}
