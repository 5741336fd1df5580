package httpapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/base/membership"
)

// delayedNodes is a transport to the nodes n1 and n2, each of which responds after a delay.
type delayedNodes struct {
	delays  map[string]time.Duration
	n1Role  string
	n2Alive bool // according to n1
}

func (d delayedNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	name := r.URL.Hostname()
	if r.URL.Path == "/v1/cluster" {
		select {
		case <-time.After(d.delays[name]):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	w := httptest.NewRecorder()
	writeJSON(w, fmt.Sprintf(`{"cluster_id":"c","nodes":[
		{"name":"n1","self":%t,"role":%q,"alive":true,"addresses":{"http":["http://n1"]}},
		{"name":"n2","self":%t,"role":"standby","alive":%t,"addresses":{"http":["http://n2"]}}]}`,
		name == "n1", d.n1Role, name == "n2", d.n2Alive || name == "n2"))
	res := w.Result()
	res.Request = r
	return res, nil
}

func TestSurveyWaitsBrieflyForANodeThatIsDown(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		n1Role     string
		n2Alive    bool
		n1, n2     time.Duration
		wantTook   time.Duration
		wantN2View bool
	}{
		"hung":                          {"active", false, 0, time.Hour, 500 * ms, false},
		"cut off from its peer only":    {"active", false, 0, 400 * ms, 400 * ms, true},
		"cut off, and the link is slow": {"active", false, 1000 * ms, 2200 * ms, 3200 * ms, true}, // n1 is asked again
		"slow but alive":                {"active", true, 0, 4000 * ms, 4000 * ms, true},
		"down for a standby only":       {"standby", false, 0, 4000 * ms, 4000 * ms, true},
	} {
		for _, bases := range [][]string{{"http://n2", "http://n1"}, {"http://n1"}} {
			synctest.Test(t, func(t *testing.T) {
				c := newTestClient(t, 0, bases...)
				c.http.Transport = delayedNodes{map[string]time.Duration{"n1": tt.n1, "n2": tt.n2}, tt.n1Role, tt.n2Alive}
				want := tt.wantTook
				if len(bases) == 1 { // n2 is asked after n1
					want += tt.n1
				}
				began := time.Now()
				survey, err := c.Survey(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took != want || (survey.ViewOf("n2") != nil) != tt.wantN2View || len(survey.Failures) > 0 {
					t.Errorf("%s, with %v: took %v; view of n2: %v; failures: %v", name, bases, took, survey.ViewOf("n2"), survey.Failures)
				}
			})
		}
	}
}

// forwardingStandby is a transport to the standby n3, which forwards to the active n1. n2 hangs.
type forwardingStandby struct{}

func (forwardingStandby) RoundTrip(r *http.Request) (*http.Response, error) {
	name := cmp.Or(r.Header.Get("Holdfast-Node"), r.URL.Hostname())
	if name == "n2" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	writeJSON(w, fmt.Sprintf(`{"cluster_id":"c","nodes":[
		{"name":"n1","self":%t,"role":"active","alive":true,"addresses":{"http":["http://n1"]}},
		{"name":"n2","role":"standby","alive":false,"addresses":{"http":["http://n2"]}},
		{"name":"n3","self":%t,"role":"standby","alive":true,"addresses":{"http":["http://n3"]}}]}`,
		name == "n1", name == "n3"))
	res := w.Result()
	res.Request = r
	return res, nil
}

func TestSurveyThroughAStandbyWaitsBrieflyForANodeThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestClient(t, 0, "http://n3")
		c.http.Transport = forwardingStandby{}
		began := time.Now()
		survey, err := c.Survey(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took != downGrace || survey.Best.Name != "n1" {
			t.Errorf("took %v, with the view of %s", took, survey.Best.Name)
		}
	})
}

// hangingNodes is a cluster whose nodes stop responding at the given times. n1 is active, and notices after a second.
type hangingNodes map[string]time.Time

func (h hangingNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	if !time.Now().Before(h[r.URL.Hostname()]) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	var view membership.View
	for _, name := range []string{"n1", "n2", "n3"} {
		peer := membership.Peer{Name: name, Self: name == r.URL.Hostname(), Role: "standby", Alive: time.Since(h[name]) < time.Second}
		peer.Addresses.HTTP = []string{"http://" + name + ":7621"}
		if name == "n1" {
			peer.Role = "active"
		}
		view.Nodes = append(view.Nodes, peer)
	}
	recorder := httptest.NewRecorder()
	text, err := json.Marshal(view)
	writeJSON(recorder, string(text))
	response := recorder.Result()
	response.Request = r
	return response, err
}

func TestSurveyEndsWithViewsFromAfterItsWait(t *testing.T) {
	const never = time.Hour
	for name, tt := range map[string]struct {
		n1, n2    time.Duration // when they hang; n3 has just done so
		wantAlive string
	}{
		"one node hangs":        {never, never, "n1 n2 "},
		"a second in that wait": {never, time.Second, "n1 "},
		"a second at its end":   {never, viewTimeout - time.Millisecond, "n1 "},
		"all of them":           {time.Second, time.Second, ""},
	} {
		for _, bases := range [][]string{{"http://n1:7621", "http://n2:7621", "http://n3:7621"}, {"http://n1:7621"}} {
			synctest.Test(t, func(t *testing.T) {
				c, now := newTestClient(t, 0, bases...), time.Now()
				c.http.Transport = hangingNodes{"n1": now.Add(tt.n1), "n2": now.Add(tt.n2), "n3": now}
				survey, err := c.Survey(t.Context())
				if tt.wantAlive == "" {
					if _, noActive := errors.AsType[*NoActiveError](err); !noActive {
						t.Errorf("%s, with %v: got %v", name, bases, err)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				var alive strings.Builder
				for _, node := range survey.Best.View.Nodes {
					if node.Alive {
						alive.WriteString(node.Name + " ")
					}
				}
				if alive.String() != tt.wantAlive || len(survey.Failures) > 0 {
					t.Errorf("%s, with %v: %q are alive, want %q; failures: %v", name, bases, &alive, tt.wantAlive, survey.Failures)
				}
			})
		}
	}
}
