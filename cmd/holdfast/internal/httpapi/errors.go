package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
)

// Problem is a node's refusal, RFC 9457.
type Problem struct {
	Status  int    `json:"status"`
	Code    string `json:"code"` // docs/http-api.md lists them
	Detail  string `json:"detail"`
	Setting string `json:"setting"` // that caused the refusal, if any
	From    string `json:"-"`       // address of the node
}

func (p *Problem) Error() string { return fmt.Sprintf("%s: %s", p.From, p.Detail) }

// Passing says whether another node may answer, or this one in a moment.
func (p *Problem) Passing() bool {
	return p.Code == "no-active" || p.Code == "unavailable" || p.Code == "" && p.Status >= 500
}

// NoActiveError says that no address led to an active node.
type NoActiveError struct {
	Tries    []error // the last of each address
	Answered bool    // a node did answer
}

func (e *NoActiveError) Error() string {
	lines := make([]string, len(e.Tries))
	for i, err := range e.Tries {
		lines[i] = err.Error()
	}
	what := "no node answers"
	if e.Answered {
		what = "no node is active"
	}
	return what + ": " + strings.Join(lines, "; ")
}

func (e *NoActiveError) Unwrap() []error { return e.Tries }

// UnsureError says that a request may have been carried out.
type UnsureError struct{ Err error }

func (e *UnsureError) Error() string {
	return fmt.Sprintf("%v: the request may have been carried out or not", e.Err)
}

func (e *UnsureError) Unwrap() error { return e.Err }

// dialError is a failure to connect.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// unsent says that a request did not reach a node.
func unsent(err error) bool { return errors.As(err, new(dialError)) }

// at names the address that an error is of, once.
func at(base url.URL, err error) error {
	var inner *url.Error
	if errors.As(err, &inner) {
		err = inner.Err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("no answer in time")
	}
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		var call *os.SyscallError // its name is "connect" already
		if err = op.Err; !errors.As(err, &call) {
			err = fmt.Errorf("connect: %w", err)
		}
		err = dialError{err}
	}
	return fmt.Errorf("%s: %w", base.String(), err)
}
