package session

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"

	"holdfast/wire"
)

// ErrClosedByServer means that the server closed the connection while an
// answer was due.
var ErrClosedByServer = errors.New("the server closed the connection")

// ErrNotHoldfast means that something else than Holdfast's native protocol is
// spoken at an address; the error around it says what, and what to do.
var ErrNotHoldfast = errors.New("not Holdfast's native protocol")

var errWantsTLS = fmt.Errorf("%w: this port requires TLS; add --tls", ErrNotHoldfast)

// Refusal is a request that the server answered with an error.
type Refusal struct {
	Code    wire.Code
	Message string // the server's own words
}

func (e *Refusal) Error() string {
	return fmt.Sprintf("%s (error %d)", e.Message, e.Code)
}

func refusal(r *wire.Reply) *Refusal {
	return &Refusal{Code: r.Code, Message: string(r.Message)}
}

// hintForeign explains err when the bytes read come from another protocol.
func hintForeign(in []byte, err error) error {
	switch {
	case wire.IsHTTP(in):
		return fmt.Errorf("%w: this is an HTTP port; give the native one (7620 by default)", ErrNotHoldfast)
	case bytes.HasPrefix(in, []byte{0x15, 0x03}): // a TLS alert record
		return errWantsTLS
	}
	return err
}

// hintRefusal explains why a hello was not taken for a frame at all: it came in plain
// TCP to a port that speaks TLS.
func hintRefusal(r *wire.Reply, tls bool) error {
	if r.Op == wire.OpError && r.Code == wire.CodeMalformed && !tls {
		return errWantsTLS
	}
	return refusal(r)
}

// hintSilence explains a connection that was closed, or stayed silent, before the
// first answer. What stands before an HTTP server may wait for more than wire.HelloID.
func hintSilence(err error, tls bool) error {
	switch {
	case errors.Is(err, ErrClosedByServer) && !tls:
		return fmt.Errorf("%w; if that port requires TLS, add --tls", err)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%w: connected, but there is no response; if that is an HTTP port, give the native one (7620 by default)", err)
	}
	return err
}

// hintTLS explains a handshake that failed: the server speaks plain TCP, or its
// certificate is not believed.
func hintTLS(err error) error {
	var header tls.RecordHeaderError
	var stranger x509.UnknownAuthorityError
	var otherName x509.HostnameError
	switch {
	case errors.As(err, &header):
		return fmt.Errorf("%w: this port does not use TLS; leave the --tls flags out", ErrNotHoldfast)
	case errors.As(err, &stranger):
		return fmt.Errorf("%w; name the file with the CA certificate in --tls-ca", err)
	case errors.As(err, &otherName):
		return fmt.Errorf("%w; if that is the right server, name it as its certificate does with --tls-server-name", err)
	}
	return err
}

// bare takes off what package net says about the connection: the address is
// named by whoever reports the error.
func bare(err error) error {
	var op *net.OpError
	if errors.As(err, &op) && op.Err != nil {
		return op.Err
	}
	return err
}
