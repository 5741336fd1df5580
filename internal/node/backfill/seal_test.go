package backfill

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"holdfast/internal/node/history"
)

// replayingPeer records its first exchange, and replays that response to every later request.
type replayingPeer struct {
	url      string
	request  http.Header
	response []byte
}

func recordFetch(t *testing.T) *replayingPeer {
	rec, peer := new(replayingPeer), newTestService(t, 1, "secret")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rec.request == nil {
			sent := httptest.NewRecorder()
			peer.ServeHTTP(sent, r)
			rec.request, rec.response = r.Header.Clone(), sent.Body.Bytes()
		}
		w.Write(rec.response)
	}))
	t.Cleanup(server.Close)
	rec.url = server.URL
	if err := newTestService(t, 0, "secret").fetchFromPeer(t.Context(), rec.url); err != nil {
		t.Fatal(err)
	}
	return rec
}

func TestRequestDoesNotRevealTheKey(t *testing.T) {
	rec := recordFetch(t)
	opens := func(key []byte) bool {
		block, err := aes.NewCipher(key)
		if err != nil {
			return false
		}
		o := decryptingReader{cipherStream: newCipherStream("", ""), src: bytes.NewReader(rec.response)}
		if o.aead, err = cipher.NewGCMWithRandomNonce(block); err != nil {
			t.Fatal(err)
		}
		_, err = io.ReadAll(&o)
		return err == nil
	}
	for name := range rec.request {
		value := rec.request.Get(name)
		if decoded, _ := hex.DecodeString(value); opens(decoded) || opens([]byte(value)) {
			t.Errorf("the header %s decrypts the response", name)
		}
	}
	// Other releases must derive this same key. This is also the positive control for the checks
	// above.
	if !opens(deriveKey("secret", "key", rec.request.Get(nonceHeader))) {
		t.Error("the key that peers derive does not decrypt the response")
	}
}

func TestReplayedResponseIsRefused(t *testing.T) {
	rec, s := recordFetch(t), newTestService(t, 0, "secret")
	err := s.fetchFromPeer(t.Context(), rec.url)
	if got, _ := s.Node.History().Find(history.Query{Limit: 1}); err == nil || len(got) > 0 {
		t.Errorf("%d records, error %v", len(got), err)
	}
}

func TestFramesDecryptOnlyInOrder(t *testing.T) {
	var sent bytes.Buffer
	s := encryptingWriter{cipherStream: newCipherStream("secret", "nonce"), dst: &sent}
	for _, text := range []string{"a", "b", "c"} {
		if _, err := io.WriteString(&s, text); err != nil {
			t.Fatal(err)
		}
	}
	frames := slices.Collect(slices.Chunk(sent.Bytes(), sent.Len()/3))
	a, b, c := frames[0], frames[1], frames[2]
	for name, tc := range map[string]struct {
		body []byte
		want string // what is read before the error
	}{
		"intact":   {slices.Concat(a, b, c), "abc"},
		"swapped":  {slices.Concat(b, a, c), ""},
		"dropped":  {slices.Concat(a, c), "a"},
		"repeated": {slices.Concat(a, b, b, c), "ab"},
	} {
		got, err := io.ReadAll(&decryptingReader{cipherStream: newCipherStream("secret", "nonce"), src: bytes.NewReader(tc.body)})
		if string(got) != tc.want || (err == nil) != (name == "intact") {
			t.Errorf("%s: read %q, error %v; want %q", name, got, err, tc.want)
		}
	}
}
