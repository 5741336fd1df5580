package link

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

const (
	handshakeVersion = 1

	nonceBytes   = 32
	macBytes     = sha256.Size
	maxNameBytes = 255

	maxRequestBytes  = 1 + 8 + nonceBytes + 2*(1+maxNameBytes) + macBytes
	maxResponseBytes = 1 + nonceBytes + 1 + maxNameBytes
)

// Each MAC covers a label for its purpose, so that one cannot be substituted for another.
const (
	requestLabel  = "holdfast peer 1 request\n"
	diallerLabel  = "holdfast peer 1 dialler\n"
	acceptorLabel = "holdfast peer 1 acceptor\n"
)

var (
	errTruncated     = errors.New("is cut off")
	errTrailingBytes = errors.New("is longer than it says")
	errEmptyName     = errors.New("has an empty name")
)

// handshakeRequest is the dialer's first message, which carries its first proof.
type handshakeRequest struct {
	unixMillis int64 // the dialer's wall clock, in Unix milliseconds
	from, to   string
	raw        []byte // the complete encoding
}

// appendRequest appends the encoding of a request with a fresh nonce.
func appendRequest(dst []byte, secret string, at int64, from, to string) []byte {
	start := len(dst)
	dst = append(dst, handshakeVersion)
	dst = binary.BigEndian.AppendUint64(dst, uint64(at))
	dst = appendNonce(dst)
	dst = appendName(appendName(dst, from), to)
	return append(dst, computeMAC(secret, requestLabel, dst[start:])...)
}

// decodeRequest decodes a request without verifying its MAC. The result aliases b.
func decodeRequest(b []byte) (handshakeRequest, error) {
	r := newFieldReader(b)
	at := binary.BigEndian.Uint64(r.readBytes(8))
	r.readBytes(nonceBytes)
	q := handshakeRequest{unixMillis: int64(at), from: r.readName(), to: r.readName(), raw: b}
	r.readBytes(macBytes)
	return q, r.finish()
}

// hasValidMAC reports whether the request was signed with one of the secrets.
func (q *handshakeRequest) hasValidMAC(secrets []string) bool {
	n := len(q.raw) - macBytes
	return matchSecret(secrets, q.raw[n:], requestLabel, q.raw[:n]) >= 0
}

// handshakeResponse is the acceptor's response to the upgrade. It is unauthenticated until the
// second proofs are exchanged.
type handshakeResponse struct {
	name string
	raw  []byte // the complete encoding
}

func appendResponse(dst []byte, name string) []byte {
	return appendName(appendNonce(append(dst, handshakeVersion)), name)
}

// decodeResponse decodes a handshakeResponse. The result aliases b.
func decodeResponse(b []byte) (handshakeResponse, error) {
	r := newFieldReader(b)
	r.readBytes(nonceBytes)
	a := handshakeResponse{name: r.readName(), raw: b}
	return a, r.finish()
}

func appendNonce(dst []byte) []byte {
	var nonce [nonceBytes]byte
	rand.Read(nonce[:])
	return append(dst, nonce[:]...)
}

func appendName(dst []byte, name string) []byte {
	return append(append(dst, byte(len(name))), name...)
}

// fieldReader reads the fields of a handshake message. After the first error it returns zeros.
type fieldReader struct {
	remaining []byte
	err       error
}

// newFieldReader returns a reader for b, having checked the leading version byte.
func newFieldReader(b []byte) *fieldReader {
	r := &fieldReader{remaining: b}
	if v := r.readBytes(1)[0]; r.err == nil && v != handshakeVersion {
		r.fail(fmt.Errorf("is of version %d; this node speaks version %d", v, handshakeVersion))
	}
	return r
}

func (r *fieldReader) fail(err error) {
	if r.err == nil {
		r.remaining, r.err = nil, err
	}
}

func (r *fieldReader) readBytes(n int) []byte {
	if len(r.remaining) < n {
		r.fail(errTruncated)
		return make([]byte, n)
	}
	b := r.remaining[:n]
	r.remaining = r.remaining[n:]
	return b
}

func (r *fieldReader) readName() string {
	n := r.readBytes(1)[0]
	if n == 0 {
		r.fail(errEmptyName)
	}
	return string(r.readBytes(int(n)))
}

func (r *fieldReader) finish() error {
	if len(r.remaining) > 0 {
		r.fail(errTrailingBytes)
	}
	return r.err
}

// computeMAC returns the HMAC-SHA256 of label and parts, keyed with secret.
func computeMAC(secret, label string, parts ...[]byte) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	io.WriteString(h, label)
	for _, p := range parts {
		h.Write(p)
	}
	return h.Sum(nil)
}

// matchSecret returns the index of the secret that yields mac for label and parts, or -1. It runs
// in constant time.
func matchSecret(secrets []string, mac []byte, label string, parts ...[]byte) int {
	match := -1
	for i, s := range secrets {
		match = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(mac, computeMAC(s, label, parts...)), i, match)
	}
	return match
}

var headerEncoding = base64.RawURLEncoding.Strict()

// decodeHeader decodes the handshake header, which must have exactly one value of at most max
// decoded bytes.
func decodeHeader(values []string, max int) ([]byte, error) {
	if len(values) != 1 {
		return nil, fmt.Errorf("header %s appears %d times; must appear once", handshakeHeader, len(values))
	}
	if len(values[0]) > headerEncoding.EncodedLen(max) {
		return nil, fmt.Errorf("header %s has %d bytes; must be at most %d", handshakeHeader, len(values[0]), headerEncoding.EncodedLen(max))
	}
	b, err := headerEncoding.DecodeString(values[0])
	if err != nil {
		return nil, fmt.Errorf("header %s: %w", handshakeHeader, err)
	}
	return b, nil
}
