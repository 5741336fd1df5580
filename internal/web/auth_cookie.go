package web

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"holdfast/internal/auth"
)

// A browser signs in with an auth token and gets a session cookie, the unpadded base64url encoding
// of
//
//	version u8 = 2 | issue time i64, Unix seconds | random id, 16 bytes | auth token ID, 16 bytes | mac, 32 bytes
//	mac = HMAC-SHA256(key, "holdfast cookie 2\n" | all bytes before the mac)
//
// The key is the cluster secret, so that every node that was running accepts the cookie, or else a random key of
// this process. The auth token cannot be derived from the cookie, nor the cookie forged from the
// tokens file. A cookie has the token's current rights, and is valid until it expires, the token is
// revoked, or the browser signs out (auth_logout.go).
const (
	cookieVersion    = 2
	cookieMACLabel   = "holdfast cookie 2\n"
	cookieLifetime   = 12 * time.Hour
	cookiePayloadLen = 1 + 8 + len(loginSessionID{}) + len(auth.ID{})

	cookiePrefix      = "holdfast_session_" // followed by the port, because browsers scope cookies by host only
	hostCookiePrefix  = "__Host-"           // browsers accept such a cookie only over TLS and for this exact host
	maxCookiesChecked = 8                   // per request; other nodes on the same host may have set some
)

// loginSession is a decoded, valid session cookie.
type loginSession struct {
	id       loginSessionID
	issuedAt int64 // Unix seconds, by the clock of the issuing node
	caller   *auth.Caller
}

type loginSessionID [16]byte

func (s *Server) cookieName(r *http.Request) string {
	_, port, err := net.SplitHostPort(r.Host)
	if err != nil {
		port = map[string]string{"http": "80", "https": "443"}[s.clientScheme(r)]
	}
	return s.cookieNamePrefix(r) + port
}

func (s *Server) cookieNamePrefix(r *http.Request) string {
	if s.clientScheme(r) == "https" {
		return s.secureCookiePrefix() + cookiePrefix
	}
	return cookiePrefix
}

// secureCookiePrefix returns the prefix of cookie names under TLS. Browsers allow "__Host-" only
// with Path=/.
func (s *Server) secureCookiePrefix() string {
	if s.cfg.BasePath != "" {
		return "__Secure-"
	}
	return hostCookiePrefix
}

func (s *Server) cookieSigningKeys() []string {
	if keys := s.clusterSecrets(); len(keys) > 0 {
		return keys
	}
	return []string{s.cookieKey}
}

func cookieMAC(key string, b []byte) []byte {
	h := hmac.New(sha256.New, []byte(key))
	io.WriteString(h, cookieMACLabel)
	h.Write(b)
	return h.Sum(nil)
}

func (s *Server) newCookieValue(token auth.ID, now time.Time) string {
	var id loginSessionID
	rand.Read(id[:]) // never fails
	b := binary.BigEndian.AppendUint64([]byte{cookieVersion}, uint64(now.Unix()))
	b = append(append(b, id[:]...), token[:]...)
	return strictBase64URL.EncodeToString(append(b, cookieMAC(s.cookieSigningKeys()[0], b)...))
}

// verifyCookie decodes a session cookie. It returns nil if the cookie is malformed, forged, expired
// or revoked.
func (s *Server) verifyCookie(text string, now time.Time) *loginSession {
	const size = cookiePayloadLen + sha256.Size
	if len(text) != base64.RawURLEncoding.EncodedLen(size) {
		return nil
	}
	b, err := strictBase64URL.DecodeString(text)
	if err != nil || b[0] != cookieVersion {
		return nil
	}
	macMatches := 0
	for _, key := range s.cookieSigningKeys() {
		macMatches |= subtle.ConstantTimeCompare(b[cookiePayloadLen:], cookieMAC(key, b[:cookiePayloadLen]))
	}
	v := &loginSession{id: loginSessionID(b[9:25]), issuedAt: int64(binary.BigEndian.Uint64(b[1:9]))}
	if macMatches != 1 || now.Unix() >= v.issuedAt+int64(cookieLifetime/time.Second) || s.revocations.isRevoked(v) {
		return nil
	}
	v.caller = s.cfg.Auth.CallerByID(auth.ID(b[25:cookiePayloadLen]))
	if v.caller == nil {
		return nil
	}
	return v
}

// cookieCaller returns the caller of the first valid session cookie in r, or nil.
func (s *Server) cookieCaller(r *http.Request) *auth.Caller {
	caller, _ := s.findSessionCookie(r)
	return caller
}

func (s *Server) findSessionCookie(r *http.Request) (_ *auth.Caller, value string) {
	checked := 0
	for _, c := range r.Cookies() {
		if !strings.HasPrefix(c.Name, s.cookieNamePrefix(r)) {
			continue
		}
		checked++
		if checked > maxCookiesChecked {
			break
		}
		if v := s.verifyCookie(c.Value, time.Now()); v != nil {
			return v.caller, c.Value
		}
	}
	return nil, ""
}

// forwardedCookies returns the Cookie header for forwarding r. The name of a session cookie depends
// on the scheme, which may differ between the two hops, so the one that this node accepts goes
// first, under both names.
func (s *Server) forwardedCookies(r *http.Request) string {
	cookies := r.Header["Cookie"]
	if s.cfg.Auth != nil {
		if caller, value := s.findSessionCookie(r); caller != nil {
			cookies = append([]string{cookiePrefix + "=" + value, s.secureCookiePrefix() + cookiePrefix + "=" + value}, cookies...)
		}
	}
	return strings.Join(cookies, "; ")
}

// newHTTPCookie returns a cookie that a browser also sends with a link from another site, such as a
// chat. That is safe because no GET changes anything, and checkOrigin refuses the other methods.
func (s *Server) newHTTPCookie(r *http.Request, name, value string, maxAge int) *http.Cookie {
	return &http.Cookie{
		Name: name, Value: value, Path: cmp.Or(s.cfg.BasePath, "/"), MaxAge: maxAge,
		HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: s.clientScheme(r) == "https",
	}
}
