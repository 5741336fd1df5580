package main

import (
	"strings"
	"testing"
)

// A daemon's metrics are for who may read, and show what came over its ports.
func TestMetricsOfADaemon(t *testing.T) {
	const token = "correct-horse-battery"
	d := startHere(t, "HOLDFAST_AUTH_TOKEN="+token)
	url := "http://" + d.http + "/metrics"
	if status, _ := ask(t, "GET", url); status != 401 {
		t.Errorf("without an auth token: %d", status)
	}
	if status, _ := ask(t, "GET", url, "X-Holdfast-Auth: wrong"); status != 401 {
		t.Errorf("with a wrong one: %d", status)
	}
	dial(t, d.native, token).acquire("jobs")
	status, body := ask(t, "GET", url, "X-Holdfast-Auth: "+token)
	for _, want := range []string{
		"holdfast_held 1\n", `holdfast_connections{transport="native"} 1` + "\n", "holdfast_auth_failures_total 2\n", "\ngo_goroutines ",
	} {
		if status != 200 || !strings.Contains(body, want) {
			t.Errorf("status %d, no %q in\n%s", status, want, body)
		}
	}
}
