package web

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
)

const (
	formType      = "application/x-www-form-urlencoded"
	jsonType      = "application/json"
	multipartType = "multipart/form-data; boundary=b"
	latin1Part    = "Content-Type: text/plain; charset=ISO-8859-1\r\nContent-Transfer-Encoding: 8bit\r\n"
)

func formPart(name, headers, value string) string {
	return "--b\r\nContent-Disposition: form-data; name=" + name + "\r\n" + headers + "\r\n" + value + "\r\n"
}

func TestCommonInputFormatsAreAccepted(t *testing.T) {
	for _, c := range []struct{ rest, contentType, body string }{
		{"", formType, `{"key":" A","lease":300}`}, // as sent by curl -d
		{"", "", `{"key":" A","lease":300}`},
		{"", "text/plain;charset=UTF-8", `{"key":" A","lease":300}`}, // as sent by fetch
		{"", jsonType, "\ufeff{\"key\":\" A\",\"lease\":300}\r\n"},
		{"", formType, "\ufeff\r\n {\"key\":\" A\",\"lease\":300}"},
		{"", formType, "\ufeffkey=+A&lease=300\r\n"},
		{"", "", "key=+A&lease=300"},
		{"/?key=+A&lease=5min", "", ""},
		{"?key=+A&lease=300S&try=Yes&shared=OFF", jsonType, "\n"},
		{"?key=+A&lease=300&wait=&try=&slots=&ticket=&owner=&poll=", "", ""},
		{"", jsonType, `{"key":" A","lease":"300","try":"true","slots":"1"}`},
		{"", jsonType, `{"key":" A","lease":300,"wait":null,"try":null,"slots":null,"ticket":"","owner":null,"poll":null}`},
		{"?key=+A", jsonType, `{"lease":300}`},
		{"?lease=300", formType, "key=+A"},
		{"", formType + "; charset=ISO-8859-1", "key=%20A&lease=300"},
		{"", "text/plain; charset=ISO-8859-1", `{"key":" A","lease":300}`},
		{"", jsonType + "; charset=us-ascii", `{"key":" A","lease":300,"owner":"\u00e9"}`},
		{"", jsonType + "; charset=utf8", `{"key":" A","lease":300,"owner":"é"}`},
		{"", jsonType, `{"key":" A","lease":3.0E2,"slots":1.0}`},
		{"?lease=300", multipartType, formPart(`"key"`, "", " A") + formPart("owner", "", "é") + "--b--\r\n"},
		{"", multipartType, formPart("key", latin1Part, " A") + formPart(`"lease"; filename="lease"`, "", "300") + "--b--"},
		{"?key=+A&lease=300", multipartType, "--b--\r\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			advanceToTokenClock()
			s := newServer(t, Config{}, nil)
			if got := serveRequest(s, "POST", "/v1/acquire"+c.rest, c.body, "Content-Type", c.contentType, "Origin", "https://other.test").Code; got != 403 {
				t.Errorf("%q from another origin: %d", c, got)
			}
			rec := serveRequest(s, "POST", "/v1/acquire"+c.rest, c.body, "Content-Type", c.contentType)
			if v, _, _ := s.node.View([]byte(" A"), 1, 0); rec.Code != 200 || v.Mode != locks.ModeExclusive || v.Holders[0].Lease != 5*time.Minute {
				t.Errorf("%q: %s", c, rec.Body)
			}
		})
	}
}

// Text that could name another key than its sender meant is rejected.
func TestDoubtfulEncodingsAreRejected(t *testing.T) {
	s := newServer(t, Config{}, nil)
	for _, c := range []struct{ contentType, body, want string }{
		{formType + "; charset=ISO-8859-1", "key=%C3%A9", "only for ASCII"},
		{formType + "; charset=ISO-8859-1", "key=%E9", "only for ASCII"},
		{jsonType + "; charset=windows-1252", `{"key":"é"}`, "only for ASCII"},
		{multipartType, formPart("key", latin1Part, "é") + "--b--", "only for ASCII"},
		{multipartType + "; charset=latin1", formPart("key", "", "é") + "--b--", "only for ASCII"},
		{multipartType, formPart("key", "", "\xe9") + "--b--", "key: is not valid UTF-8"},
		{multipartType, formPart("key", "Content-Transfer-Encoding: base64\r\n", "am9i") + "--b--", "Content-Transfer-Encoding"},
		{multipartType, formPart("key", "", "a") + formPart("key", "", "b") + "--b--", "key: is given twice"},
		{multipartType, formPart("key", "", "a") + "--b\r\n", "does not end with the boundary"},
		{"multipart/form-data", formPart("key", "", "a") + "--b--", "does not end with the boundary"},
		{multipartType, "--b\r\nkey\r\n--b--", "malformed"},
	} {
		if rec := serveRequest(s, "POST", "/v1/acquire", c.body, "Content-Type", c.contentType); rec.Code/100 != 4 || !strings.Contains(rec.Body.String(), c.want) {
			t.Errorf("%q: %s", c, rec.Body)
		}
	}
}

func TestAmbiguousInput(t *testing.T) {
	s := newServer(t, Config{}, nil)
	for _, c := range []struct{ target, body, want string }{
		{"acquire?key=a", `{"key":"a"}`, "key: is given twice"},
		{"acquire?key=a&ttl=30", "", `ttl: unknown field; use "lease"`},
		{"acquire?key=a&timeout=", "", `timeout: unknown field; use "wait"`},
		{"release?key=a&token=1&ttl=30", "", "ttl: unknown field; this request takes key, token"},
		{"acquire?key=a&try", "", "try: "},
		{"acquire?key=a&lease=+-5s", "", "lease: must not be negative"},
		{"acquire", `{"key":null}`, "key: must be a string"},
		{"release?key=a&token=", "", "token: is missing"},
	} {
		if rec := serveRequest(s, "POST", "/v1/"+c.target, c.body, "Accept", "text/plain"); rec.Code != 400 || !strings.HasPrefix(rec.Body.String(), c.want) {
			t.Errorf("%q: %s", c, rec.Body)
		}
	}
}
