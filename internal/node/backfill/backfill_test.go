package backfill

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/node/history"
)

func newTestService(t *testing.T, records locks.Token, secrets ...string) *Service {
	n, err := node.New(node.Config{Name: "n", Table: locks.DefaultConfig(), HistoryBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	var b history.Batch
	for token := range records {
		b.Add(&locks.Ending{Key: []byte("payroll"), Origin: new(locks.Origin), Token: token + 1, Reason: locks.ByRelease, At: -locks.Time(time.Hour)})
	}
	n.History().Add(b)
	return &Service{Node: n, Secrets: func() []string { return secrets }, Log: slog.New(slog.DiscardHandler)}
}

func TestFetch(t *testing.T) {
	const records = 2000 // enough for several frames
	peer := newTestService(t, records, "new secret", "old secret")
	for name, c := range map[string]struct {
		secret string
		change func(body []byte) []byte
		want   int
	}{
		"second secret": {"old secret", func(b []byte) []byte { return b }, records},
		"wrong secret":  {"other", func(b []byte) []byte { return b }, 0},
		"truncated":     {"new secret", func(b []byte) []byte { return b[:len(b)-1] }, 0},
		"damaged":       {"new secret", func(b []byte) []byte { b[len(b)/2]++; return b }, 0},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sent := httptest.NewRecorder()
			if peer.ServeHTTP(sent, r); strings.Contains(sent.Body.String(), "payroll") {
				t.Error("keys are sent in plaintext")
			}
			w.WriteHeader(sent.Code)
			w.Write(c.change(sent.Body.Bytes()))
		}))
		s := newTestService(t, 0, c.secret)
		err := s.fetchFromPeer(t.Context(), server.URL)
		server.Close()
		if got, _ := s.Node.History().Find(history.Query{Limit: 2 * records}); len(got) != c.want || (err == nil) != (c.want > 0) {
			t.Errorf("%s: %d records, error %v", name, len(got), err)
		}
	}
}

func TestRequestWithoutProofIsRefused(t *testing.T) {
	sent := httptest.NewRecorder()
	newTestService(t, 1, "secret").ServeHTTP(sent, httptest.NewRequest(http.MethodGet, Path, nil))
	if sent.Code != http.StatusForbidden {
		t.Errorf("status %d; want 403", sent.Code)
	}
}

func TestStateIsPendingUntilTheFirstFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))) // fencing tokens are derived from the clock
		s := newTestService(t, 0, "secret")
		go s.Run(t.Context())
		time.Sleep(history.ImportMargin)
		if got := s.State(); got != Pending {
			t.Errorf("before the fetch: %s", got)
		}
		time.Sleep(time.Second)
		if got := s.State(); got != Complete {
			t.Errorf("after the fetch: %s", got)
		}
	})
}

func TestNodeWithoutHistoryHasNothingToFetch(t *testing.T) {
	n, err := node.New(node.Config{Name: "n", Table: locks.DefaultConfig()})
	if err != nil {
		t.Fatal(err)
	}
	if got := (&Service{Node: n}).State(); got != Complete {
		t.Errorf("got %s", got)
	}
}
