package web

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
)

const (
	formType = "application/x-www-form-urlencoded"
	jsonType = "application/json"
)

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
