package main

import (
	"fmt"

	"holdfast/cmd/holdfast/internal/supervise"
)

// Exit codes. Those of run follow env, nice and timeout. 75 is EX_TEMPFAIL from sysexits, which
// mail and batch systems retry.
const (
	exitOK            = 0
	exitProblemFound  = 1                     // the command ran and found a problem; docs/reference/cli.md lists the cases
	exitNoActive      = 69                    // nodes respond, but none is active; EX_UNAVAILABLE from sysexits
	exitNotAcquired   = 75                    // the lock was not granted in time
	exitLost          = supervise.ExitLost    // the token does not hold the key, or the lock was lost while the command ran
	exitMaxHold       = supervise.ExitMaxHold // run terminated the command because of --max-hold, as timeout(1) does
	exitFailure       = 125                   // holdfast itself failed: bad usage, no server, or a refused request
	exitNotExecutable = 126
	exitNotFound      = 127
	exitSignalBase    = supervise.ExitSignalBase // plus the signal number
)

// exitError is an error with an exit code. If err is nil, the program exits without a message.
type exitError struct {
	code  int
	err   error
	taken bool // another client has the key, which -q does not report
}

func (e *exitError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit code %d", e.code)
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// exitWith attaches an exit code to err, which may be nil.
func exitWith(code int, err error) error { return &exitError{code: code, err: err} }

// exitTaken is the error for a key that the server refused because another client has it.
func exitTaken(err error) error { return &exitError{code: exitNotAcquired, err: err, taken: true} }
