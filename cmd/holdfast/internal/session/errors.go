package session

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"holdfast/internal/clientside/connenv"
	"holdfast/wire"
)

// ErrClosedByServer means that the server closed the connection while a response was outstanding.
var ErrClosedByServer = errors.New("the server closed the connection")

// ErrNotHoldfast means that an address does not speak Holdfast's native protocol. The wrapping
// error names the protocol and the fix.
var ErrNotHoldfast = errors.New("not Holdfast's native protocol")

var errTLSRequired = fmt.Errorf("%w: this port requires TLS; add --tls", ErrNotHoldfast)

// ServerError is an error response from the server.
type ServerError struct {
	Code    wire.Code
	Message string // the server's error text
}

func (e *ServerError) Error() string {
	return fmt.Sprintf("%s (error %d)", e.Message, e.Code)
}

func newServerError(r *wire.Reply) *ServerError {
	return &ServerError{Code: r.Code, Message: string(r.Message)}
}

// explainWrongProtocol replaces err with a hint if the bytes read are HTTP or TLS.
func explainWrongProtocol(in []byte, err error) error {
	switch {
	case wire.IsHTTP(in):
		return fmt.Errorf("%w: this is an HTTP port; give the native one (7620 by default)", ErrNotHoldfast)
	case bytes.HasPrefix(in, []byte{0x15, 0x03}): // a TLS alert record
		return errTLSRequired
	}
	return err
}

// explainHelloError converts an error response to the hello. On a plain connection, a "malformed"
// error means that the port requires TLS.
func explainHelloError(r *wire.Reply, tls bool) error {
	if r.Op == wire.OpError && r.Code == wire.CodeMalformed && !tls {
		return errTLSRequired
	}
	return newServerError(r)
}

// explainNoWelcome adds a hint for a connection that closed or timed out before the first response.
// A proxy in front of an HTTP server may keep waiting for more input despite wire.HelloID.
func explainNoWelcome(err error, tls bool) error {
	switch {
	case errors.Is(err, ErrClosedByServer) && !tls:
		return fmt.Errorf("%w; if that port requires TLS, add --tls", err)
	case strings.HasSuffix(err.Error(), "tls: certificate required"): // the alert has no exported type
		return fmt.Errorf("%w; pass a client certificate with --tls-cert and --tls-key", err)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%w: connected, but there is no response; if that is an HTTP port, give the native one (7620 by default)", err)
	}
	return err
}

// explainTLSError adds a hint for a failed handshake: the server does not use TLS, or its
// certificate is not trusted. byDefault says that only the auth token has asked for TLS.
func explainTLSError(err error, byDefault bool) error {
	var header tls.RecordHeaderError
	var unknownCA x509.UnknownAuthorityError
	var wrongHost x509.HostnameError
	switch {
	case errors.As(err, &header) && byDefault:
		return fmt.Errorf("%w; %s", connenv.ErrClearText, connenv.AllowByVariable)
	case errors.As(err, &header):
		return fmt.Errorf("%w: this port does not use TLS; leave the --tls flags out", ErrNotHoldfast)
	case errors.As(err, &unknownCA):
		return fmt.Errorf("%w; name the file with the CA certificate in --tls-ca", err)
	case errors.As(err, &wrongHost):
		return fmt.Errorf("%w; if that is the right server, name it as its certificate does with --tls-server-name", err)
	}
	return err
}

// stripOpError removes the *net.OpError wrapper, because the caller adds the address to the error
// itself.
func stripOpError(err error) error {
	var op *net.OpError
	if errors.As(err, &op) && op.Err != nil {
		return op.Err
	}
	return err
}
