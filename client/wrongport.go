package client

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"holdfast/internal/clientside/connenv"
	"holdfast/wire"
)

// httpPortError reports that an address serves HTTP instead of the native protocol. Retrying cannot
// help, so it counts as a refusal and also fails calls that would wait for a node.
type httpPortError struct{ nativeAddr string } // empty if unknown

func (e *httpPortError) Error() string {
	if e.nativeAddr != "" {
		return "this is an HTTP port; the native one is " + e.nativeAddr
	}
	return "this is an HTTP port; give the native one, by default 7620"
}

// explainHelloError returns an *httpPortError if in, the response to a hello, is HTTP. Otherwise it
// returns err.
func explainHelloError(in []byte, err error) error {
	if !wire.IsHTTP(in) {
		return err
	}
	_, hint, _ := bytes.Cut(in, []byte("native protocol is served at "))
	native, _, _ := bytes.Cut(hint, []byte(".\n"))
	if _, _, err := net.SplitHostPort(string(native)); err != nil {
		return new(httpPortError)
	}
	return &httpPortError{nativeAddr: string(native)}
}

// explainTLS replaces the handshake error from a port without TLS by a clearer one.
func (c *config) explainTLS(err error) error {
	switch _, isPlain := errors.AsType[tls.RecordHeaderError](err); {
	case !isPlain:
		return err
	case c.tls.Config == nil:
		return fmt.Errorf("%w; %s", connenv.ErrClearText, c.tlsOff)
	}
	return errors.New("this port does not speak TLS")
}
