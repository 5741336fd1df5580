package resp

import "fmt"

// Error is an error reply. It begins with a code, such as ERR.
type Error string

func (e Error) Error() string { return string(e) }

// ERR is only for what Redis would reject too. PhpRedis turns it into false, which a lock library takes
// for "someone else has the key". Libraries raise these codes, and do not repeat the command. They do
// repeat it after CLUSTERDOWN or TRYAGAIN, and a repeated DEL could free the next holder's lock.
const (
	CodeRefused     = "REFUSED"     // Redis would have run the command, but the proxy or the cluster does not
	CodeUnavailable = "UNAVAILABLE" // the command has failed for now, and may or may not have taken effect
)

// Purpose ends the text of Unsupported.
const Purpose = "holdfast redis-proxy serves locks only and is not a Redis"

// Errorf returns an error reply. The format must begin with a code.
func Errorf(format string, args ...any) Error { return Error(fmt.Sprintf(format, args...)) }

// Unsupported returns the error for something that Redis can do and a lock cannot.
func Unsupported(format string, args ...any) Error {
	return Errorf(CodeRefused+" "+format+": "+Purpose, args...)
}
