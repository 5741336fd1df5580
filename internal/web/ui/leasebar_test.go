package ui_test

import (
	"net/http/httptest"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web"
	"holdfast/internal/web/ui"
)

func TestLeaseBarShowsTheCurrentLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC))) // fencing tokens need a recent clock
		n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig()})
		if err != nil {
			t.Fatal(err)
		}
		go n.Run(t.Context())
		server, err := web.New(web.Config{Node: n, UI: ui.Config{Mode: ui.Full}})
		if err != nil {
			t.Fatal(err)
		}
		expectBar := func(want string, paths ...string) {
			t.Helper()
			for _, path := range paths {
				w := httptest.NewRecorder()
				server.Handler().ServeHTTP(w, httptest.NewRequest("GET", "http://localhost"+path, nil))
				got := "none"
				if m := regexp.MustCompile(`class="part" width="(.*?)"`).FindStringSubmatch(w.Body.String()); m != nil {
					got = m[1]
				}
				if w.Code != 200 || got != want {
					t.Errorf("%s: status %d, bar %s, want %s", path, w.Code, got, want)
				}
			}
		}
		tokens := map[string]locks.Token{}
		session := n.Open(locks.Origin{Owner: "job"}, tokenSink{tokens: tokens})
		session.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("k"), Lease: 50 * time.Second}})
		time.Sleep(37 * time.Second)
		expectBar("26", "/ui/locks", "/ui/lock?key=k") // 13 s of 50 s
		session.Do([]locks.Command{{Op: locks.OpExtend, Key: []byte("k"), Token: tokens["k"], Lease: 15 * time.Second}})
		time.Sleep(2 * time.Second)
		expectBar("86", "/ui/locks", "/ui/lock?key=k") // 13 s of 15 s

		for range 300 {
			session.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("pool"), Slots: 300, Lease: time.Minute}})
		}
		expectBar("none", "/ui/locks?q=pool")
		expectBar("100", "/ui/lock?key=pool")
	})
}
