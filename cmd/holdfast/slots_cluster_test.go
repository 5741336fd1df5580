package main

import (
	"net/http"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

func TestClusterThatStartsWithANodeDownHasTheLowestVersion(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, 3, "HOLDFAST_SUSPICION=1s", "HOLDFAST_START_GRACE=1500ms")
	first := c.StartNode(t, c.Nodes[0])
	c.StartNode(t, c.Nodes[1])
	harness.AwaitOK(t, http.DefaultClient, "http://"+first.HTTPAddr+"/readyz")
	addr := "--addr=" + c.Nodes[0].NativeAddr

	o := runCLI(t.Context(), nil, "acquire", "gpu", "--lease=30s", addr, "--slots=4", "--weight=2", "--value=v", "-o", "json")
	if o.code != exitOK || !strings.Contains(o.stdout, `"slot": 0`) {
		t.Errorf("acquire: %+v", o)
	}
	if o := runCLI(t.Context(), nil, "status", addr); !strings.Contains(o.stdout, "cluster version 4; version 5 is held back") {
		t.Errorf("status: %+v", o)
	}
}
