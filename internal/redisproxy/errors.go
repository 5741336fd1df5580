package redisproxy

import (
	"errors"
	"fmt"

	"holdfast/client"
	"holdfast/wire"
)

// ERR is only for what Redis would reject too. PhpRedis turns it into false, which a lock library takes
// for "someone else has the key". Libraries raise these codes, and do not repeat the command. They do
// repeat it after CLUSTERDOWN or TRYAGAIN, and a repeated DEL could free the next holder's lock.
const (
	codeRefused     = "REFUSED"     // Redis would have run the command, but the proxy or the cluster does not
	codeUnavailable = "UNAVAILABLE" // the command has failed for now, and may or may not have taken effect
)

const (
	errSyntax     = errorReply("ERR syntax error")
	errNotInteger = errorReply("ERR value is not an integer or out of range")

	errTooManyClients  = errorReply(codeUnavailable + " max number of clients reached")
	errWaitedTooLong   = errorReply(codeUnavailable + " earlier commands did not finish in time")
	errKeptChanging    = errorReply(codeUnavailable + " the keys kept changing while the command ran")
	errExpiredInFlight = errorReply(codeUnavailable + " the lock expired before it could be reported")
	errTooSlow         = errorReply(codeUnavailable + " the reply was late for this expiry, and the client may have left")
	errInDoubt         = errorReply(codeUnavailable + " the lock cannot be extended that far: an unanswered request may still shorten or release it")
	errOvertaken       = errorReply(codeUnavailable + " the lock may have been acquired or extended after this command was sent")

	purpose = "holdfast redis-proxy serves locks only and is not a Redis"
)

func errorf(format string, args ...any) errorReply { return errorReply(fmt.Sprintf(format, args...)) }

// unsupported returns the error for something that Redis can do and a lock cannot.
func unsupported(format string, args ...any) errorReply {
	return errorf(codeRefused+" %s: %s", fmt.Sprintf(format, args...), purpose)
}

func arityError(command string) errorReply {
	return errorf("ERR wrong number of arguments for '%s' command", command)
}

// toErrorReply converts the error of a transaction or a renewal.
func toErrorReply(err error) errorReply {
	if reply, ok := err.(errorReply); ok {
		return reply
	}
	refusal, refused := errors.AsType[*client.ServerError](err)
	switch {
	case errors.Is(err, client.ErrUnauthorized):
		return errorf("NOPERM holdfast: %v", err)
	case errors.Is(err, client.ErrNotHeld):
		return errExpiredInFlight
	case errors.Is(err, client.ErrUpgradeNeeded), refused && refusal.Code != wire.CodeLimit && refusal.Code != wire.CodeUnavailable:
		return errorf(codeRefused+" holdfast: %v", err)
	}
	return errorf(codeUnavailable+" holdfast: %v", err)
}
