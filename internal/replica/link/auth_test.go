package link

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"
)

// documentedMAC computes a proof without the code under test.
func documentedMAC(secret, purpose string, parts ...[]byte) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	h.Write(append([]byte("holdfast peer 1 "+purpose+"\n"), slices.Concat(parts...)...))
	return h.Sum(nil)
}

// The first proof covers every byte of the request, and the request is never the same twice.
func TestFirstProofCoversTheRequest(t *testing.T) {
	raw := appendRequest(nil, testSecret, 1, "n0", "n1")
	if body := len(raw) - macBytes; !bytes.Equal(raw[body:], documentedMAC(testSecret, "request", raw[:body])) {
		t.Errorf("the proof in %x is not the documented one", raw)
	}
	if q := (handshakeRequest{raw: raw}); !q.hasValidMAC([]string{"other", testSecret}) || q.hasValidMAC([]string{"other"}) || q.hasValidMAC(nil) {
		t.Error("the secret does not decide")
	}
	for i := range raw {
		q := handshakeRequest{raw: slices.Clone(raw)}
		if q.raw[i] ^= 1; q.hasValidMAC([]string{testSecret}) {
			t.Errorf("accepted with byte %d changed", i)
		}
	}
	if bytes.Equal(raw, appendRequest(nil, testSecret, 1, "n0", "n1")) || bytes.Equal(appendResponse(nil, "n1"), appendResponse(nil, "n1")) {
		t.Error("a nonce repeats")
	}
}

// The second proof counts only if it covers both messages of this handshake.
func TestSecondProofCoversBothMessages(t *testing.T) {
	for _, covers := range []string{"both", "request", "response"} {
		synctest.Test(t, func(t *testing.T) {
			net := newMemNetwork()
			x := net.startNode(t, 1, 2, withoutDialing)
			g := net.beginHandshake(t, nodeAddr(1), "n0", "n1")
			parts := map[string][][]byte{"both": {g.request.raw, g.response.raw}, "request": {g.request.raw}, "response": {g.response.raw}}[covers]
			g.write(websocket.MessageBinary, documentedMAC(testSecret, "dialler", parts...))
			_, proof, err := g.ws.Read(t.Context())
			if want := documentedMAC(testSecret, "acceptor", g.request.raw, g.response.raw); bytes.Equal(proof, want) != (covers == "both") {
				t.Errorf("a proof of %s got %x, %v", covers, proof, err)
			}
			if synctest.Wait(); covers == "both" {
				x.owner.expectIgnoringDials(t, "up 1 accepted")
			} else {
				x.owner.expectIgnoringDials(t)
			}
		})
	}
}
