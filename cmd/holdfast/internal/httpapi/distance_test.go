package httpapi

import (
	"bytes"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// distantNodes is delayedNodes whose views report a round trip of 1.5 s.
type distantNodes struct{ delayedNodes }

func (d distantNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := d.delayedNodes.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(res.Body)
	res.Body = io.NopCloser(bytes.NewReader(bytes.Replace(body, []byte("{"), []byte(`{"round_trip":1.5,`), 1)))
	return res, err
}

// A node that is cut off from its peers is asked too, because it may be active.
func TestSurveyWaitsForADistantNode(t *testing.T) {
	for alive, delay := range map[bool]time.Duration{true: viewTimeout + time.Second, false: viewTimeout - time.Second} {
		for _, bases := range [][]string{{"http://n2", "http://n1"}, {"http://n1"}} {
			synctest.Test(t, func(t *testing.T) {
				c := newTestClient(t, 0, bases...)
				c.http.Transport = distantNodes{delayedNodes{map[string]time.Duration{"n2": delay}, "active", alive}}
				survey, err := c.Survey(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if survey.ViewOf("n2") == nil || len(survey.Failures) > 0 {
					t.Errorf("alive %t, with %v: view of n2: %v; failures: %v", alive, bases, survey.ViewOf("n2"), survey.Failures)
				}
			})
		}
	}
}
