package redisproxy

import (
	"errors"

	"holdfast/client"
	"holdfast/internal/redisproxy/resp"
	"holdfast/wire"
)

const (
	errSyntax     = resp.Error("ERR syntax error")
	errNotInteger = resp.Error("ERR value is not an integer or out of range")

	errTooManyClients  = resp.Error(resp.CodeUnavailable + " max number of clients reached")
	errWaitedTooLong   = resp.Error(resp.CodeUnavailable + " earlier commands did not finish in time")
	errKeptChanging    = resp.Error(resp.CodeUnavailable + " the keys kept changing while the command ran")
	errExpiredInFlight = resp.Error(resp.CodeUnavailable + " the lock expired before it could be reported")
	errTooSlow         = resp.Error(resp.CodeUnavailable + " the reply was late for this expiry, and the client may have left")
	errInDoubt         = resp.Error(resp.CodeUnavailable + " the lock cannot be extended that far: an unanswered request may still shorten or release it")
	errOvertaken       = resp.Error(resp.CodeUnavailable + " the lock may have been acquired or extended after this command was sent")
)

func arityError(command string) resp.Error {
	return resp.Errorf("ERR wrong number of arguments for '%s' command", command)
}

// toErrorReply converts the error of a transaction or a renewal.
func toErrorReply(err error) resp.Error {
	if reply, ok := err.(resp.Error); ok {
		return reply
	}
	refusal, refused := errors.AsType[*client.ServerError](err)
	switch {
	case errors.Is(err, client.ErrUnauthorized):
		return resp.Errorf("NOPERM holdfast: %v", err)
	case errors.Is(err, client.ErrNotHeld):
		return errExpiredInFlight
	case errors.Is(err, client.ErrUpgradeNeeded), refused && refusal.Code != wire.CodeLimit && refusal.Code != wire.CodeUnavailable:
		return resp.Errorf(resp.CodeRefused+" holdfast: %v", err)
	}
	return resp.Errorf(resp.CodeUnavailable+" holdfast: %v", err)
}
