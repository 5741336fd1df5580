package cli

import (
	"fmt"

	"holdfast/cmd/holdfast/internal/supervise"
)

// Exit codes. Those of run follow env, nice and timeout. 75 is EX_TEMPFAIL from sysexits, which
// mail and batch systems retry. Package supervise also has the code for --max-hold.
const (
	ExitOK            = 0
	ExitProblemFound  = 1                  // the command ran and found a problem; its help lists the cases
	ExitNoActive      = 69                 // nodes respond, but none is active; EX_UNAVAILABLE from sysexits
	ExitNotAcquired   = 75                 // the lock was not granted in time
	ExitLost          = supervise.ExitLost // the token does not hold the key, or the lock was lost while the command ran
	ExitFailure       = 125                // holdfast itself failed: bad usage, no server, or a refused request
	ExitNotExecutable = 126
	ExitNotFound      = 127
	ExitSignalBase    = supervise.ExitSignalBase // plus the signal number
)

// ExitError is an error with an exit code. If err is nil, the program exits without a message.
type ExitError struct {
	code  int
	Err   error
	taken bool // another client has the key, which -q does not report
}

func (e *ExitError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.code)
	}
	return e.Err.Error()
}

func (e *ExitError) Unwrap() error { return e.Err }

// ExitWith attaches an exit code to err, which may be nil.
func ExitWith(code int, err error) error { return &ExitError{code: code, Err: err} }

// ExitTaken is the error for a key that the server refused because another client has it.
func ExitTaken(err error) error { return &ExitError{code: ExitNotAcquired, Err: err, taken: true} }
