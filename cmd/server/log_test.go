package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// The log records grants, authentication failures and operator actions, with the same attribute
// names in all components.
func TestLogAttributes(t *testing.T) {
	const token = "correct-horse-battery"
	d := startInProcess(t, "HOLDFAST_AUTH_TOKEN="+token, "HOLDFAST_LOG_LEVEL=debug")
	c := harness.DialRaw(t, d.nativeAddr)
	c.Do(wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(token), Owner: []byte("ann")})
	remote := c.Net.LocalAddr().String()
	held := c.MustAcquire("jobs", time.Minute)
	httpRequest(t, "GET", "http://"+d.httpAddr+"/v1/locks", "X-Holdfast-Auth: wrong")
	httpRequest(t, "POST", fmt.Sprintf("http://%s/v1/admin/force-release?key=jobs&token=%d&reason=stuck", d.httpAddr, held), "X-Holdfast-Auth: "+token)
	for _, want := range []map[string]any{
		{"msg": "granted", "level": "DEBUG", "component": "node", "event": "grant", "key": "jobs", "token": float64(held), "owner": "ann", "remote": remote},
		{"msg": "authentication failed", "level": "WARN", "component": "web", "event": "auth", "path": "/v1/locks"},
		{"msg": "an operator ended a grant", "level": "INFO", "component": "node", "event": "forced", "key": "jobs", "token": float64(held),
			"owner": "ann", "remote": remote},
		{"msg": "operator: force-release", "level": "INFO", "component": "web", "event": "operator", "key": "jobs", "reason": "stuck", "result": "released"},
	} {
		line := d.awaitLog(t, want["msg"].(string))
		want["node"], want["role"] = "n1", "active"
		for key, v := range want {
			if line[key] != v {
				t.Errorf("%s: %s is %v, want %v", want["msg"], key, line[key], v)
			}
		}
		if epoch, _ := line["epoch"].(float64); epoch == 0 || line["time"] == nil {
			t.Errorf("%s: no time or epoch: %v", want["msg"], line)
		}
	}
	if strings.Contains(d.log.Text(), token) {
		t.Error("the auth token is in the log")
	}
}
