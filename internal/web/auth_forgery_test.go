package web

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"holdfast/internal/auth"
)

// signed appends the documented MAC to payload and encodes both, without the code under test.
func signed(key, context string, payload []byte) string {
	h := hmac.New(sha256.New, []byte(key))
	h.Write(append([]byte(context), payload...))
	return strictBase64URL.EncodeToString(h.Sum(slices.Clone(payload)))
}

func cookiePayload(issued time.Time, session byte, token auth.ID) []byte {
	return slices.Concat(binary.BigEndian.AppendUint64([]byte{2}, uint64(issued.Unix())), bytes.Repeat([]byte{session}, 16), token[:])
}

const cookieContext = "holdfast cookie 2\n"

// The holder of a cookie cannot give any of its fields another valid value. The same change with the
// cluster secret is the control, and also shows that nodes of other releases accept the cookie.
func TestCookieMACCoversEachField(t *testing.T) {
	tokens := map[string]auth.Token{
		"reader": {Name: "reader", Rights: auth.Rights{Scope: auth.Read}}, "operator": {Name: "operator", Rights: auth.Rights{Scope: auth.Operate}},
	}
	s := newServer(t, Config{Auth: guardWithTokens(tokens), Secrets: testClusterSecrets}, nil)
	now, reader, key := time.Now(), auth.IDOf([]byte("reader")), testClusterSecrets()[0]
	original, _ := strictBase64URL.DecodeString(signed(key, cookieContext, cookiePayload(now, 1, reader)))
	for field, payload := range map[string][]byte{
		"issue time": cookiePayload(now.Add(time.Hour), 1, reader),
		"session":    cookiePayload(now, 2, reader),
		"auth token": cookiePayload(now, 1, auth.IDOf([]byte("operator"))),
	} {
		if s.verifyCookie(strictBase64URL.EncodeToString(slices.Concat(payload, original[len(payload):])), now) != nil {
			t.Errorf("accepted with another %s", field)
		}
		if s.verifyCookie(signed(key, cookieContext, payload), now) == nil {
			t.Errorf("refused with another %s and its MAC", field)
		}
	}
	otherVersion := append([]byte{3}, original[1:cookiePayloadLen]...)
	if s.verifyCookie(signed(key, cookieContext, otherVersion), now) != nil {
		t.Error("accepted with another version")
	}
}

// A cookie reveals neither the auth token nor its hash, and cannot be made from the tokens file. A
// node without a cluster secret has a key of its own.
func TestCookieKey(t *testing.T) {
	const secret = "s3cret-a"
	id, hash := auth.IDOf([]byte(secret)), auth.HashOf([]byte(secret))
	for name, secrets := range map[string]func() []string{"alone": nil, "without secrets": func() []string { return nil }, "in a cluster": testClusterSecrets} {
		cfg := Config{Auth: guardWithTokens(readerTokens), Secrets: secrets}
		s, other, now := newServer(t, cfg, nil), newServer(t, cfg, nil), time.Now()
		cookie := s.newCookieValue(id, now)
		if s.verifyCookie(cookie, now) == nil || (other.verifyCookie(cookie, now) != nil) != (name == "in a cluster") {
			t.Errorf("%s: the wrong nodes accept the cookie", name)
		}
		if raw, _ := strictBase64URL.DecodeString(cookie); bytes.Contains(raw, []byte(secret)) || bytes.Contains(raw, hash[:8]) {
			t.Errorf("%s: the cookie %x has the token or its hash", name, raw)
		}
		for _, key := range []string{"", "n1", string(hash[:]), string(id[:])} {
			if s.verifyCookie(signed(key, cookieContext, cookiePayload(now, 1, id)), now) != nil {
				t.Errorf("%s: accepted with the key %q", name, key)
			}
		}
	}
}

// The same for the signature of a forwarded request.
func TestSignatureCoversEachField(t *testing.T) {
	type fields struct {
		version        byte
		method, target string
		made           time.Time
		nonce          byte
		remote         string
	}
	payload := func(f fields) []byte {
		return slices.Concat(binary.BigEndian.AppendUint64([]byte{f.version}, uint64(f.made.UnixMilli())), bytes.Repeat([]byte{f.nonce}, 16), []byte(f.remote))
	}
	sign := func(key string, f fields) string {
		return signed(key, "holdfast forward 1\n"+f.method+"\n"+f.target+"\n", payload(f))
	}
	now, key := time.Now(), testClusterSecrets()[1]
	accepts := func(f fields, signature string) bool {
		remote, ok := verifyForwardSignature(testClusterSecrets(), now, httptest.NewRequest(f.method, f.target, nil), signature)
		return ok && remote == f.remote
	}
	original := fields{1, "POST", "/v1/acquire?key=a", now, 1, "192.0.2.1:1"}
	raw, _ := strictBase64URL.DecodeString(sign(key, original))
	for field, change := range map[string]func(*fields){
		"method":         func(f *fields) { f.method = "GET" },
		"path":           func(f *fields) { f.target = "/v1/release?key=a" },
		"query":          func(f *fields) { f.target += "b" },
		"time":           func(f *fields) { f.made = now.Add(time.Minute) },
		"nonce":          func(f *fields) { f.nonce++ },
		"address":        func(f *fields) { f.remote = "192.0.2.2:1" },
		"address length": func(f *fields) { f.remote = "" },
	} {
		f := original
		if change(&f); accepts(f, strictBase64URL.EncodeToString(append(payload(f), raw[len(raw)-sha256.Size:]...))) {
			t.Errorf("accepted with another %s", field)
		}
		if !accepts(f, sign(key, f)) || accepts(f, sign("", f)) {
			t.Errorf("with another %s, the key does not decide", field)
		}
	}
	if original.version++; accepts(original, sign(key, original)) {
		t.Error("accepted with another version")
	}
}

// A signature that is malformed in one way is refused and logged, even if its MAC is right.
func TestMalformedSignature(t *testing.T) {
	sign := func(length int) string {
		payload := binary.BigEndian.AppendUint64([]byte{1}, uint64(time.Now().UnixMilli()))
		return signed(testClusterSecrets()[0], "holdfast forward 1\nGET\n/livez\n", append(payload, make([]byte, length-len(payload))...))
	}
	shortest, longest := sign(signaturePrefixLen), sign(signaturePrefixLen+maxClientAddrLen) // the former needs no padding
	for _, signatures := range [][]string{{sign(signaturePrefixLen - 1)}, {sign(signaturePrefixLen + maxClientAddrLen + 1)}, {shortest + "!"}, {shortest, shortest}, {""}} {
		s := newLoggingServer(t, Config{Secrets: testClusterSecrets})
		s.expect(newRequest("GET", "/livez", forwardedHeader, shortest), 200, "")
		s.expect(newRequest("GET", "/livez", forwardedHeader, longest), 200, "")
		r := newRequest("GET", "/livez")
		r.Header[forwardedHeader] = signatures
		expectHeader(t, s.expect(r, 401, "has no valid signature"), "WWW-Authenticate", forwardedHeader)
		s.expectLog(`msg="authentication failed" event=auth remote=192.0.2.1:1234 path=/livez err="invalid signature of a forwarded request"`)
	}
}
