package redisproxy

import (
	"errors"
	"fmt"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/redisproxy/resp"
	"holdfast/wire"
)

var (
	errSyntax     = resp.Errorf("ERR syntax error")
	errNotInteger = resp.Errorf("ERR value is not an integer or out of range")

	errTooManyClients  = resp.Refusal(resp.CodeUnavailable + " max number of clients reached")
	errWaitedTooLong   = resp.Refusal(resp.CodeUnavailable + " earlier commands did not finish in time")
	errKeptChanging    = resp.Refusal(resp.CodeUnavailable + " the keys kept changing while the command ran")
	errExpiredInFlight = resp.Refusal(resp.CodeUnavailable + " the lock expired before it could be reported")
	errTooSlow         = resp.Refusal(resp.CodeUnavailable + " the reply was late for this expiry, and the client may have left")
	errInDoubt         = resp.Refusal(resp.CodeUnavailable + " the lock cannot be extended that far: an unanswered request may still shorten or release it")
	errOvertaken       = resp.Refusal(resp.CodeUnavailable + " the lock may have been acquired or extended after this command was sent")
)

func arityError(command string) resp.Error {
	return resp.Errorf("ERR wrong number of arguments for '%s' command", command)
}

// toErrorReply converts the error of a transaction or a renewal.
func toErrorReply(err error) resp.Error {
	if reply, ok := err.(resp.Error); ok {
		return reply
	}
	code, kind := resp.CodeUnavailable, "the cluster did not respond in time"
	refusal, refused := errors.AsType[*client.ServerError](err)
	if refused {
		kind = refusal.Code.String()
	}
	switch {
	case errors.Is(err, client.ErrUnauthorized):
		code, kind = "NOPERM", client.ErrUnauthorized.Error()
	case errors.Is(err, client.ErrNotHeld):
		return errExpiredInFlight
	case errors.Is(err, client.ErrUpgradeNeeded):
		code, kind = resp.CodeRefused, client.ErrUpgradeNeeded.Error()
	case err == errClientLeft:
		kind = err.Error()
	case refused && refusal.Code == wire.CodeUnavailable:
		kind += ": " + refusal.Message // it names nodes, but no key
	case refused && refusal.Code == wire.CodeBadArgument:
		code = resp.CodeRefused
		kind += ": " + refusal.Message // it names the limit, but no key or value
	case refused && refusal.Code != wire.CodeLimit:
		code = resp.CodeRefused
	}
	return resp.Error{Text: fmt.Sprintf("%s holdfast: %v", code, err), Kind: code + " holdfast: " + kind}
}

// logInterval is how often each kind of refusal is logged.
const logInterval = time.Minute

// logRefusal logs reply if it is a refusal. Some libraries report every error as a lock that is taken.
func (p *Proxy) logRefusal(reply any) {
	refusal, _ := reply.(resp.Error)
	if refusal.Kind == "" || p.cfg.Logf == nil {
		return
	}
	if skipped, ok := p.refusals.Allow(refusal.Kind, time.Now()); ok && skipped > 0 {
		p.cfg.Logf("a Redis client got the error: %s (%d more since the last such line)", refusal.Kind, skipped)
	} else if ok {
		p.cfg.Logf("a Redis client got the error: %s", refusal.Kind)
	}
}
