package web

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/web/order"
	"holdfast/internal/web/params"
)

// Following next_cursor visits every key, for every sort column and order.
func TestPagesByCursor(t *testing.T) {
	s := newServer(t, Config{}, nil)
	h := openAPIContract.Handler(t, s.Handler())
	client := s.node.Open(locks.Origin{Owner: "o"}, replyChan(make(chan locks.Reply, 25)))
	defer client.Close()
	for i := range 25 {
		client.Do([]locks.Command{{Op: locks.OpAcquire, Key: fmt.Appendf(nil, "key/%02d", i*7%25), Lease: time.Hour}})
	}
	for _, column := range columnNames() {
		for _, way := range []string{"asc", "desc"} {
			keys, at := []string{}, "/v1/locks?limit=10&sort="+column+"&order="+way
			for next := at; next != ""; {
				rec := httptest.NewRecorder()
				h.ServeHTTP(rec, httptest.NewRequest("GET", "http://localhost"+next, nil))
				var page struct {
					Items      []struct{ Key string }
					Total      int
					NextCursor *string `json:"next_cursor"`
				}
				if err := json.Unmarshal(rec.Body.Bytes(), &page); err != nil || rec.Code != 200 || page.Total != 25 {
					t.Fatalf("%s: %d %s", next, rec.Code, rec.Body)
				}
				for _, item := range page.Items {
					keys = append(keys, item.Key)
				}
				if next = ""; page.NextCursor != nil {
					next = at + "&cursor=" + *page.NextCursor
				}
			}
			if slices.Sort(keys); len(slices.Compact(keys)) != 25 {
				t.Errorf("%s %s: got %v", column, way, keys)
			}
		}
	}
}

func TestCursorOfAnotherSort(t *testing.T) {
	for _, c := range []cursor{{column: "owner"}, {column: "key", desc: true}} {
		if _, errResp := buildListQuery(&listInput{cursor: &c}); errResp == nil || errResp.Status != 400 {
			t.Errorf("%+v is taken", c)
		}
	}
}

// FuzzCursor checks that every accepted cursor encodes back to the same text.
func FuzzCursor(f *testing.F) {
	f.Add(cursor{column: "lease", desc: true, epoch: 8, Number: order.None, Text: "o", Key: "k"}.String())
	f.Add(cursor{column: "key", Key: strings.Repeat("k", 1024)}.String())
	f.Add("")
	f.Add("A2tleQAIAAADYS8x=")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := parseCursor(params.Text(text))
		if err != nil {
			return
		}
		if c.String() != text {
			t.Fatalf("%q comes back as %q", text, c.String())
		}
		buildListQuery(&listInput{cursor: &c, sort: "key"})
	})
}

func TestMalformedCursorsAreRejected(t *testing.T) {
	good := cursor{column: "key", epoch: 8, Key: "k"}
	raw, err := base64.RawURLEncoding.DecodeString(good.String())
	if err != nil {
		t.Fatal(err)
	}
	changed := func(change func(b []byte) []byte) string {
		return base64.RawURLEncoding.EncodeToString(change(bytes.Clone(raw)))
	}
	for name, text := range map[string]string{
		"more bytes":      changed(func(b []byte) []byte { return append(b, 0) }),
		"fewer bytes":     changed(func(b []byte) []byte { return b[:len(b)-1] }),
		"a third order":   changed(func(b []byte) []byte { b[4] = 2; return b }),
		"a longer varint": changed(func(b []byte) []byte { return slices.Replace(b, 5, 6, 0x88, 0) }),
		"padding":         good.String() + "=",
		"other alphabet":  strings.Repeat("+", len(good.String())),
	} {
		if c, err := parseCursor(params.Text(text)); err == nil {
			t.Errorf("%s: taken as %+v", name, c)
		}
	}
	if c, err := parseCursor(params.Text(good.String())); err != nil || c != good {
		t.Errorf("%+v, %v", c, err)
	}
}

// A cursor from another epoch is rejected for time columns, whose values do not carry over, and
// accepted for the others.
func TestCursorFromAnotherEpoch(t *testing.T) {
	s := newServer(t, Config{}, nil)
	h := openAPIContract.Handler(t, s.Handler())
	for column, want := range map[string]int{"key": 200, "owner": 200, "token": 200, "lease": 400, "held_for": 400, "oldest_wait": 400} {
		c := cursor{column: column, epoch: 8}
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, httptest.NewRequest("GET", "http://localhost/v1/locks?sort="+column+"&cursor="+c.String(), nil))
		if rec.Code != want {
			t.Errorf("%s: %d %s", column, rec.Code, rec.Body)
		}
	}
}
