package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// withClusterID serves /v1/discovery with the ID that id returns, and all else with next. The ID
// "404" stands for a node that lacks the route, and "absent" for one that lacks the field.
func withClusterID(id func() string, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/discovery" {
			next(w, r)
		} else if id := id(); id == "404" {
			writeProblem(w, http.StatusNotFound, "not-found")
		} else if id == "absent" {
			writeJSON(w, `{}`)
		} else {
			writeJSON(w, fmt.Sprintf(`{"cluster_id":%q}`, id))
		}
	}
}

func fixed(id string) func() string { return func() string { return id } }

// startStandbyAndTarget starts a standby that lists and redirects to an active node on another host.
func startStandbyAndTarget(t *testing.T, standbyID, targetID func() string) (standby, target *fakeNode) {
	harness.NeedLinux(t, "a second loopback address")
	target = startFakeNode(t, "127.0.0.2", withClusterID(targetID, func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, `{"nodes":[{"name":"n2","self":true,"role":"active"}]}`)
	}))
	standby = startFakeNode(t, "127.0.0.1", withClusterID(standbyID, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/cluster" {
			http.Redirect(w, r, target.URL+r.URL.Path, http.StatusTemporaryRedirect)
			return
		}
		n2 := fmt.Sprintf(`{"name":"n2","alive":true,"addresses":{"http":[%q]}}`, target.URL)
		writeJSON(w, `{"active":`+n2+`,"nodes":[{"name":"n1","self":true,"role":"standby"},`+n2+`]}`)
	}))
	return standby, target
}

func TestAnotherClusterGetsNoRequest(t *testing.T) {
	standby, target := startStandbyAndTarget(t, fixed("ours"), fixed("theirs"))
	checkRefusal := func(what string, err error) {
		t.Helper()
		for _, want := range []string{target.URL, "another cluster", "ours", "theirs"} {
			if strings.Count(fmt.Sprint(err), want) != 1 || errors.As(err, new(*UnknownOutcomeError)) {
				t.Fatalf("%s: %v", what, err)
			}
		}
	}
	checkRefusal("a redirect", newTestClient(t, 0, standby.URL).Post(t.Context(), "/v1/release", nil, nil))

	c := newTestClient(t, 0, standby.URL)
	_, err := c.Locate(t.Context())
	checkRefusal("locating the active node", err)
	survey, err := c.Survey(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	checkRefusal("a survey", errors.Join(survey.Failures...))
	survey, _ = newTestClient(t, 0, standby.URL).Survey(t.Context())
	checkRefusal("a first survey", survey.Explain(errors.New("no active node")))
	_, err = c.Watch(t.Context(), &NodeView{Base: *mustParseURL(t, target.URL)}, WatchFilter{})
	checkRefusal("a watch", err)
	checkRefusal("a redirect to a listed address", c.Post(t.Context(), "/v1/release", nil, nil))
	standby.Close()
	c.Close() // or the request could be sent on an idle connection to the standby
	checkRefusal("a listed address", c.Post(t.Context(), "/v1/release", nil, nil))

	if requests, _ := target.recorded(); strings.Trim(strings.ReplaceAll(requests, "GET /v1/discovery", ""), ", ") != "" {
		t.Errorf("the other cluster got %s", requests)
	}
}

func TestRedirectIsFollowedUnlessBothIDsDiffer(t *testing.T) {
	for _, ids := range [][2]string{{"ours", "ours"}, {"", "ours"}, {"", ""}, {"ours", "absent"}, {"404", "ours"}, {"ours", "404"}} {
		standby, _ := startStandbyAndTarget(t, fixed(ids[0]), fixed(ids[1]))
		if err := newTestClient(t, 0, standby.URL).Post(t.Context(), "/v1/release", nil, nil); err != nil {
			t.Errorf("%q: %v", ids, err)
		}
	}
}

func TestRedirectToAStandaloneNodeIsRefused(t *testing.T) {
	var asked atomic.Int32
	standby, _ := startStandbyAndTarget(t, fixed("ours"), func() string {
		if asked.Add(1) > 3 { // it was a member that had only just started
			return "ours"
		}
		return ""
	})
	if err := newTestClient(t, 0, standby.URL).Post(t.Context(), "/v1/release", nil, nil); !strings.Contains(fmt.Sprint(err), "standalone") {
		t.Errorf("without retries: %v", err)
	}
	if err := newTestClient(t, time.Minute, standby.URL).Post(t.Context(), "/v1/release", nil, nil); err != nil {
		t.Error(err)
	}
}

func TestRedirectIsFollowedOnceTheIDsAgree(t *testing.T) {
	var refused atomic.Bool
	standby, _ := startStandbyAndTarget(t,
		func() string { return map[bool]string{false: "later", true: "earlier"}[refused.Load()] },
		func() string { refused.Store(true); return "earlier" })
	if err := newTestClient(t, time.Minute, standby.URL).Post(t.Context(), "/v1/release", nil, nil); err != nil {
		t.Error(err)
	}
}

func TestConfiguredAddressMayHaveAnotherID(t *testing.T) {
	standby, target := startStandbyAndTarget(t, fixed("old"), fixed("new"))
	if err := newTestClient(t, 0, standby.URL, target.URL).Post(t.Context(), "/v1/release", nil, nil); err != nil {
		t.Error(err)
	}
}

func TestViewOfConfiguredAddressesNeedsNoClusterID(t *testing.T) {
	standby, target := startStandbyAndTarget(t, fixed("ours"), fixed("ours"))
	if _, err := newTestClient(t, 0, standby.URL, target.URL).Survey(t.Context()); err != nil {
		t.Fatal(err)
	}
	if requests, _ := standby.recorded(); strings.Contains(requests, "/v1/discovery") {
		t.Errorf("the standby got %s", requests)
	}
}
