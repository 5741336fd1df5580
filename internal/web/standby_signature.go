package web

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net/http"
	"time"

	"holdfast/internal/node"
	"holdfast/internal/web/reply"
)

// A node signs each request that it forwards. The header Holdfast-Forwarded holds the unpadded
// base64url encoding of
//
//	version u8 = 1 | time i64, Unix milliseconds | nonce, 16 bytes | client address, variable length | mac, 32 bytes
//	mac = HMAC-SHA256(secret, "holdfast forward 1\n" | method "\n" | path and query "\n" | all bytes before the mac)
//
// The signature attests that a cluster node has checked Host and Origin, gives the client's
// address, and prevents a second hop. It grants no rights: those come from the client's own auth
// token. A replay can therefore only spoof the client address, for the same path and query, within
// maxSignatureSkew.
const (
	forwardedHeader   = "Holdfast-Forwarded"
	signatureVersion  = 1
	signatureMACLabel = "holdfast forward 1\n"

	signatureNonceLen  = 16
	signaturePrefixLen = 1 + 8 + signatureNonceLen
	maxClientAddrLen   = 128 // bytes

	// maxSignatureSkew is how far a signature's time may be from now: the hour by which peers'
	// clocks may differ, plus transit time.
	maxSignatureSkew = time.Hour + 5*time.Minute
)

var strictBase64URL = base64.RawURLEncoding.Strict()

func newForwardSignature(secret string, now time.Time, r *http.Request, remote string) string {
	b := binary.BigEndian.AppendUint64([]byte{signatureVersion}, uint64(now.UnixMilli()))
	var nonce [signatureNonceLen]byte
	rand.Read(nonce[:]) // never fails
	b = append(append(b, nonce[:]...), remote[:min(len(remote), maxClientAddrLen)]...)
	return strictBase64URL.EncodeToString(append(b, signatureMAC(secret, r, b)...))
}

func signatureMAC(secret string, r *http.Request, b []byte) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	io.WriteString(h, signatureMACLabel+r.Method+"\n"+r.URL.RequestURI()+"\n")
	h.Write(b)
	return h.Sum(nil)
}

// verifyForwardSignature returns the client address in a signature, and reports whether the
// signature is recent, was made for r, and matches one of the secrets.
func verifyForwardSignature(secrets []string, now time.Time, r *http.Request, text string) (remote string, ok bool) {
	const longest = signaturePrefixLen + maxClientAddrLen + sha256.Size
	if len(text) > strictBase64URL.EncodedLen(longest) {
		return "", false
	}
	b, err := strictBase64URL.DecodeString(text)
	if err != nil || len(b) < signaturePrefixLen+sha256.Size || b[0] != signatureVersion {
		return "", false
	}
	b, mac := b[:len(b)-sha256.Size], b[len(b)-sha256.Size:]
	macMatches := 0
	for _, secret := range secrets {
		macMatches |= subtle.ConstantTimeCompare(mac, signatureMAC(secret, r, b))
	}
	made := time.UnixMilli(int64(binary.BigEndian.Uint64(b[1:9])))
	return string(b[signaturePrefixLen:]), macMatches == 1 && now.Sub(made).Abs() <= maxSignatureSkew
}

type forwardedContextKey struct{}

// forwardedFrom reports whether another node forwarded r and, if so, returns the client's address.
func forwardedFrom(r *http.Request) (remote string, forwarded bool) {
	remote, forwarded = r.Context().Value(forwardedContextKey{}).(string)
	return remote, forwarded
}

// checkForwardSignature is middleware that rejects a forwarded request with an invalid signature,
// and stores the client address of a valid one in its context.
func (s *Server) checkForwardSignature(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signatures := r.Header[forwardedHeader]
		if len(signatures) == 0 {
			next.ServeHTTP(w, r)
			return
		}
		remote, ok := verifyForwardSignature(s.clusterSecrets(), time.Now(), r, signatures[0])
		if !ok || len(signatures) > 1 {
			s.recordDenial(r, node.Denial{Kind: node.Unauthenticated, Reason: "invalid signature of a forwarded request"})
			reply.Send(w, r, reply.Fail(reply.Unauthenticated, "the header "+forwardedHeader+" has no valid signature: the cluster secrets differ, or the clocks are too far apart").
				With("WWW-Authenticate", forwardedHeader).With("Connection", "close")) // it counts for no address yet
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), forwardedContextKey{}, remote)))
	})
}
