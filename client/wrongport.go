package client

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net"

	"holdfast/wire"
)

// portError is what is wrong with an address at which HTTP is spoken. That no
// repetition changes: like a refusal it ends also what would wait for a node.
type portError struct{ native string } // the address of the native port; empty = not known

func (e *portError) Error() string {
	if e.native != "" {
		return "this is an HTTP port; the native one is " + e.native
	}
	return "this is an HTTP port; give the native one, by default 7620"
}

// explain says more of err, which came of reading in as the answer to a hello, if an
// HTTP server has answered.
func explain(in []byte, err error) error {
	if !wire.IsHTTP(in) {
		return err
	}
	_, told, _ := bytes.Cut(in, []byte("native protocol is served at "))
	native, _, _ := bytes.Cut(told, []byte(".\n"))
	if _, _, err := net.SplitHostPort(string(native)); err != nil {
		return new(portError)
	}
	return &portError{native: string(native)}
}

// explainTLS does so for a handshake that failed.
func explainTLS(err error) error {
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return errors.New("this port does not speak TLS")
	}
	return err
}
