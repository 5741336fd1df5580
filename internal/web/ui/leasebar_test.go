package ui_test

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web"
	"holdfast/internal/web/ui"
)

func TestLeaseBarShowsTheCurrentLease(t *testing.T) {
	inBubble(t, func(t *testing.T, n *node.Node, get func(string) string) {
		expectBar := func(want string, paths ...string) {
			t.Helper()
			for _, path := range paths {
				got := "none"
				if m := regexp.MustCompile(`class="part" width="(.*?)"`).FindStringSubmatch(get(path)); m != nil {
					got = m[1]
				}
				if got != want {
					t.Errorf("%s: bar %s, want %s", path, got, want)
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

// inBubble runs f with a node on the fake clock. get returns the HTML of one of its pages.
func inBubble(t *testing.T, f func(t *testing.T, n *node.Node, get func(path string) string)) {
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
		f(t, n, func(path string) string {
			w := httptest.NewRecorder()
			server.Handler().ServeHTTP(w, httptest.NewRequest("GET", "http://localhost"+path, nil))
			if w.Code != 200 {
				t.Errorf("%s: status %d", path, w.Code)
			}
			return w.Body.String()
		})
	})
}

func TestLeaseIsLowRelativeToItsLength(t *testing.T) {
	for _, tt := range []struct {
		lease, left time.Duration
		low         bool
	}{
		{3 * time.Second, 2 * time.Second, false},
		{3 * time.Second, 500 * time.Millisecond, true},
		{time.Hour, 13 * time.Minute, false},
		{time.Hour, 11 * time.Minute, true},
	} {
		inBubble(t, func(t *testing.T, n *node.Node, get func(string) string) {
			n.Open(locks.Origin{Owner: "job"}, tokenSink{}).Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("k"), Lease: tt.lease}})
			time.Sleep(tt.lease - tt.left)
			for _, path := range []string{"/ui/locks", "/ui/lock?key=k", "/ui/owner?name=job"} {
				if low := strings.Contains(get(path), ` low"`); low != tt.low {
					t.Errorf("%s: %v of %v: low is %v", path, tt.left, tt.lease, low)
				}
			}
		})
	}
}

func TestKeysShowValuesAndSlotsUsed(t *testing.T) {
	inBubble(t, func(t *testing.T, n *node.Node, get func(string) string) {
		session := n.Open(locks.Origin{}, tokenSink{})
		for used := 1; used <= 4; used++ {
			origin := &locks.Origin{Owner: "job", Value: fmt.Sprintf("<b>v%d", used)}
			session.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("pool"), Slots: 4, Lease: time.Minute, Origin: origin}})
			page := get("/ui/locks")
			for _, want := range []string{fmt.Sprintf("%d of 4 slots", used), "&lt;b&gt;v1"} {
				if !strings.Contains(page, want) {
					t.Errorf("with %d holders, the page lacks %q", used, want)
				}
			}
		}
	})
}
