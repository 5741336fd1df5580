package main

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// /metrics requires an auth token, and reflects the traffic on both ports.
func TestMetricsEndpoint(t *testing.T) {
	const token = "correct-horse-battery"
	d := startInProcess(t, "HOLDFAST_AUTH_TOKEN="+token)
	url := "http://" + d.httpAddr + "/metrics"
	if status, _ := httpRequest(t, "GET", url); status != 401 {
		t.Errorf("without an auth token: %d", status)
	}
	if status, _ := httpRequest(t, "GET", url, "X-Holdfast-Auth: wrong"); status != 401 {
		t.Errorf("with a wrong one: %d", status)
	}
	harness.Dial(t, d.nativeAddr, token).MustAcquire("jobs", time.Minute)
	status, body := httpRequest(t, "GET", url, "X-Holdfast-Auth: "+token)
	for _, want := range []string{
		"holdfast_held 1\n", `holdfast_connections{transport="native"} 1` + "\n", "holdfast_auth_failures_total 2\n", "\ngo_goroutines ",
	} {
		if status != 200 || !strings.Contains(body, want) {
			t.Errorf("status %d, no %q in\n%s", status, want, body)
		}
	}
}
