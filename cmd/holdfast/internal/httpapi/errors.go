package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"

	"holdfast/internal/base/errno"
)

// Problem is a node's error response, in the format of RFC 9457.
type Problem struct {
	Status  int    `json:"status"`
	Code    string `json:"code"` // docs/reference/http-api.md lists them
	Detail  string `json:"detail"`
	Setting string `json:"setting"` // the setting that caused the error, if any
	Field   string `json:"field"`   // the parameter that caused the error, if any
	From    string `json:"-"`       // address of the node

	NeedsCertificate bool `json:"-"` // the node requires mutual TLS
}

func (p *Problem) Error() string {
	if p.From == "" {
		return p.Detail
	}
	return p.From + ": " + p.Detail
}

// Is matches fs.ErrPermission if something in front of the nodes has refused the request.
func (p *Problem) Is(target error) bool {
	return target == fs.ErrPermission && p.Code == "" && (p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden || p.Status/100 == 3)
}

// IsRetryable reports whether the request may succeed at another node, or at this one later.
func (p *Problem) IsRetryable() bool {
	return p.Code == "no-active" || p.Code == "unavailable" || p.Code == codeOtherCluster || (p.Code == "" && p.Status >= 500)
}

// NoActiveError means that no address led to an active node.
type NoActiveError struct {
	Errs         []error // the last error from each address
	AnyResponded bool    // at least one node responded
}

func (e *NoActiveError) Error() string {
	lines := make([]string, len(e.Errs))
	for i, err := range e.Errs {
		lines[i] = err.Error()
	}
	what := "no node answers"
	if e.AnyResponded {
		what = "no node is active"
	}
	return what + ": " + strings.Join(lines, "; ")
}

func (e *NoActiveError) Unwrap() []error { return e.Errs }

// UnknownOutcomeError means that a request may or may not have been executed.
type UnknownOutcomeError struct{ Err error }

func (e *UnknownOutcomeError) Error() string {
	return fmt.Sprintf("%v: the request may have been carried out or not", e.Err)
}

func (e *UnknownOutcomeError) Unwrap() error { return e.Err }

// dialError is a failure to connect.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// isDialError reports whether err is a failure to connect, so that the request was never sent.
func isDialError(err error) bool { return errors.As(err, new(dialError)) }

var errNoAnswer = errors.New("no answer in time")

// maxProxyAttempts is how often a request is sent if isProxyFailure says that it may succeed.
const maxProxyAttempts = 3

// isProxyFailure reports whether err is how a proxy fails when it has picked a dead node.
func isProxyFailure(err error) bool {
	problem, _ := errors.AsType[*Problem](err)
	isGatewayError := problem != nil && problem.Code == "" && problem.IsRetryable()
	return isGatewayError || errors.Is(err, io.EOF) || errno.Is(err, syscall.ECONNRESET)
}

// wrapWithAddress prefixes err with base.
func wrapWithAddress(base url.URL, err error) error {
	return fmt.Errorf("%s: %w", base.String(), simplifyError(err))
}

// explainNoResponse converts the error of a request to base that got no response.
func (cfg Config) explainNoResponse(base url.URL, err error) error {
	return cfg.Route.Proxy.adviseOnFailure(&base, simplifyError(err))
}

// simplifyError strips the wrappers that would repeat the address, and marks a failure to connect.
func simplifyError(err error) error {
	if proxyErr, ok := errors.AsType[*proxyError](err); ok {
		return dialError{proxyErr}
	}
	if inner, ok := errors.AsType[*url.Error](err); ok {
		err = inner.Err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = errNoAnswer
	}
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		var call *os.SyscallError // a connect error already starts with "connect:"
		if err = op.Err; !errors.As(err, &call) {
			err = fmt.Errorf("connect: %w", err)
		}
		err = dialError{err}
	}
	return err
}
