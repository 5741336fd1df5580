package supervise

import (
	"testing"

	"holdfast/internal/test/faulty"
)

// faults are deliberate bugs, each with the violation that TestEveryOrderOfEvents must report.
var faults = []struct{ name, file, old, changed, violation string }{
	{"a killed command has exited by itself", "job.go", "s.mayDetach() && s.status.Signal != 0", "false", "released while the worker runs"},
	{"--release-on-exit leaves a killed command's worker", "job.go", "s.mayDetach() && s.status.Signal != 0", "s.mayDetach() && s.status.Signal != 0 && !s.ReleaseOnExit", "released while the worker runs"},
	{"a crash ends nothing", "job.go", "s.onCrash()", "", "continues after the command's crash"},
	{"a stopped job is detached", "job.go", " && s.request == noRequest", "", "a stopped job is detached|released while the worker runs"},
	{"the grace period repeats SIGTERM", "job.go", "if sig == SIGTERM {", "if sig == SIGTERM && s.phase == settling {", "twice for one request"},
	{"the exit repeats the deadline's SIGTERM", "job.go", "e.Signal == SIGTERM && s.termination.hasBegun()", "false", "twice for one request"},
	{"a yield leaves its daemons", "job.go", "s.phase == settling && s.request == byWaiters", "!killedByRun && s.request == byWaiters", "a job that has yielded"},
	{"Ctrl-C is forwarded", "job.go", "case e.FromTerminal:", "case false:", "from the terminal"},
	{"an abort exits with the command's code", "job.go", "case t.abortErr != nil:", "case false:", "exit code"},
	{"a short lease is awaited for ever", "job.go", " || len(held) == 0 || ", " || len(held) > 0 && ", "does not end|waits for ever"},
	{"a loss forgets the other lease", "termination.go", "len(held) > 0 {", "false {", "not due before the lease ends"},
	{"--max-hold forgets the lease", "termination.go", "noCause {\n\t\td.Term = s.now", "noCause {\n\t\td.Term, d.Kill = s.now, time.Time{}", "not due before the lease ends"},
	{"a held lock is given up", "termination.go", "if len(s.leases.held()) > 0 {", "if false {", "released while the worker runs"},
	{"the last lease counts", "schedule.go", "slices.MinFunc", "slices.MaxFunc", "not due before the lease ends"},
}

func TestEveryFaultApplies(t *testing.T) {
	for _, f := range faults {
		faulty.Overlay(t, f.file, f.old, f.changed)
	}
}
