package ui_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
)

// addPools adds a small semaphore and a large one. Each has live holders, one that has gone and a past one.
func (s *fixture) addPools() {
	take := func(owner, key string, slots, weight uint16) (disconnect func()) {
		session := s.node.Open(locks.Origin{Owner: owner, Identity: "jobs", Remote: "10.0.5.1:40000", Transport: "native"}, tokenSink{tokens: s.tokensByKey})
		session.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(key), Slots: slots, Weight: weight, Lease: time.Hour}})
		session.Do([]locks.Command{{Op: locks.OpExtend, Key: []byte(key), Token: s.tokensByKey[key], Lease: time.Hour}})
		return session.Close
	}
	for key, slots := range map[string]uint16{"pools/gpu/a100": 8, "pools/licenses": 3000} {
		take("train", key, slots, 4)
		disconnect := take("crashed", key, slots, 1)
		disconnect()
		take("earlier", key, slots, 2)
		s.holderSession.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte(key), Token: s.tokensByKey[key]}})
	}
	for i := range 120 {
		take(fmt.Sprint("render-", i), "pools/licenses", 3000, 15)
	}
}

func TestPagesShowPools(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	s.addPools()
	for path, texts := range map[string][]string{
		"/ui/lock?key=pools/gpu/a100": {
			"1 holder has disconnected since its last extension, 1 is connected and extending", "5 in use, 3 free",
			"slot 3 train slot 4 gone? crashed slot 5 free", "train slots 0-3", "crashed slot 4", "authenticated as jobs", "released slots 5-6",
		},
		"/ui/lock?key=pools/licenses": {"121 are connected and extending", "slot 4 gone? crashed", "slots 1800-1804: render-119", "slots 2900-2999: free", "22 more are not shown"},
		"/ui/history?slot=6":          {"earlier released slots 5-6"},
		"/ui/history?slot=0":          {"No records"},
		"/ui/history?slot=x":          {"must be a slot number"},
	} {
		got := s.textOf(t, path)
		for _, want := range texts {
			if !strings.Contains(got, want) {
				t.Errorf("%s lacks %q: %.2000s", path, want, got)
			}
		}
	}
}

func TestFoldersCountOnlyVisibleKeys(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withLimitedToken)
	for _, key := range []string{"mine/eu/1", "mine/eu/2", "mine/us:1", "mine/us:2", "mine/plain", "secret/1", "secret/2"} {
		s.hold(key, time.Hour)
	}
	s.addWaiters("mine/eu/1", 3, 0)
	for query, want := range map[string]string{
		"":                  "All keys › mine/ eu/ 2 keys · 3 waiters us: 2 keys Keys",
		"prefix=mine/":      "All keys › mine/ eu/ 2 keys · 3 waiters us: 2 keys Keys",
		"q=mine/u":          "All keys › mine/ Keys",
		"prefix=mine/&q=*u": "All keys › mine/ eu/ 2 keys · 3 waiters us: 2 keys Keys",
		"prefix=mine/&q=*2": "All keys › mine/ Keys",
		"prefix=mine/eu/":   "All keys › mine/ › eu/",
	} {
		if got := s.textOf(t, "/ui/locks?"+query, "Authorization", "Bearer some"); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%q: want %q and no other key in %s", query, want, got)
		}
	}
}

// 'holdfast acquire' disconnects on purpose, whether or not others wait.
func TestSlotOfAHolderThatLeftOnPurposeIsNotSuspect(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	for _, flags := range []locks.Flags{0, locks.Bound} {
		session := s.node.Open(locks.Origin{Owner: fmt.Sprint("bound-", flags != 0), Transport: "native"}, tokenSink{})
		session.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("pool"), Slots: 2, Lease: time.Hour, Flags: flags}})
		session.Close()
	}
	s.waiterSession.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte("pool"), Slots: 2, Lease: time.Hour}})
	_, body := doRequest(t, s, "GET", "/ui/lock?key=pool", nil)
	if _, second, _ := strings.Cut(body, "slot 1 "); strings.Count(body, "gone?") != 1 || !strings.Contains(second, "gone?") {
		t.Errorf("only the bound holder must be marked:\n%s", body)
	}
}
