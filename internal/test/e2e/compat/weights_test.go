//go:build linux

package compat

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"holdfast/client"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

// While a node of a release without weights is in the cluster, a weighted acquire is refused on every
// route, whichever node is active and whichever forwards it. Once all are upgraded, it is granted.
func TestWeightsWithOlderNodes(t *testing.T) {
	lacksWeights := func(v version) bool { return !v.hasWeights() }
	forReleases(t, lastInGate(releasesWhere(lacksWeights)), func(t *testing.T, released version) {
		nodes := newCluster(t, ackMode, "HOLDFAST_CLUSTER_SECRET=a-secret-for-tests",
			"HOLDFAST_AUTH_TOKEN=a-token-for-tests", "HOLDFAST_HTTP_STANDBY=forward")
		start := func(n *node, v version) {
			if n.authToken = "a-token-for-tests"; v.hasSource("internal/native/relay.go") {
				n.start(v, "HOLDFAST_NATIVE_STANDBY=forward")
			} else {
				n.start(v)
			}
		}
		upgrade := func(n *node) {
			n.stop(syscall.SIGTERM)
			start(n, currentVersion)
			awaitSync(nodes)
		}
		start(nodes[0], released)
		start(nodes[1], released)
		start(nodes[2], currentVersion)
		awaitSync(nodes)
		expectWeightsRefused(nodes, "too old")
		upgrade(nodes[0])
		expectWeightsRefused(nodes, "cluster version 3, which every node must support: n2 ")
		upgrade(nodes[1])
		awaitClusterVersion(nodes, currentVersion.maxClusterVersion())
		for i, n := range nodes {
			if got, err := n.acquireWeighted(); err != nil || !slices.Equal(got, []int{2 * i, 2*i + 1}) {
				t.Errorf("at n%d: slots %v, %v", i+1, got, err)
			}
		}
	})
}

// expectWeightsRefused sends a weighted acquire to each node on each route. reason is in the Go
// client's error.
func expectWeightsRefused(nodes []*node, reason string) {
	const fields = "key=gpu&slots=8&weight=2"
	for i, n := range nodes {
		t := n.t
		t.Helper()
		var problem struct{ Field, Code string }
		if n.request("POST", "/v1/acquire?"+fields, &problem); problem.Field != "weight" && problem.Code != "upgrade-needed" {
			t.Errorf("HTTP at n%d: %+v", i+1, problem)
		}
		if got := n.acquireOverWebSocket(); got.Status != "error" || got.Field != "weight" && got.Code != "upgrade-needed" && got.Code != "no-active" {
			t.Errorf("WebSocket at n%d: %+v", i+1, got)
		}
		c, r := harness.Dial(t, n.nativeAddr, n.authToken), harness.Acquire("gpu", 0)
		r.Flags, r.Slots, r.Weight = wire.FlagWeight, 8, 2
		c.Send(r)
		if got := c.ReadResponse(); got.Code != wire.CodeBadArgument && got.Code != wire.CodeUpgradeNeeded && got.Status != wire.StatusMoved {
			t.Errorf("native at n%d: %v", i+1, got)
		}
		c.Net.Close()
		if _, err := n.acquireWeighted(); !errors.Is(err, client.ErrUpgradeNeeded) || !strings.Contains(err.Error(), reason) {
			t.Errorf("the Go client at n%d: %v; want %q", i+1, err, reason)
		}
		if s := n.inspectKey("gpu"); s.HoldersTotal+s.WaitersTotal > 0 {
			t.Fatalf("after the requests at n%d: %+v", i+1, s)
		}
	}
}

// acquireWeighted takes two slots with the Go client, and keeps them.
func (n *node) acquireWeighted() ([]int, error) {
	ctx, cancel := context.WithTimeout(n.t.Context(), harness.Timeout)
	defer cancel()
	c, err := client.New([]string{n.nativeAddr}, client.WithAuthToken(n.authToken))
	if err != nil {
		return nil, err
	}
	n.t.Cleanup(func() { c.Close() })
	l, err := c.Acquire(ctx, "gpu", client.WithSlots(8), client.WithWeight(2), client.WithAutoExtend())
	if err != nil {
		return nil, err
	}
	return l.SlotNumbers(), nil
}

// acquireOverWebSocket returns the response to a weighted acquire.
func (n *node) acquireOverWebSocket() (response struct{ Status, Code, Field string }) {
	ctx, cancel := context.WithTimeout(n.t.Context(), harness.Timeout)
	defer cancel()
	c, _, err := websocket.Dial(ctx, fmt.Sprintf("ws://%s/v1/ws", n.httpAddr),
		&websocket.DialOptions{Subprotocols: []string{"holdfast.v1"}, HTTPHeader: http.Header{"X-Holdfast-Auth": {n.authToken}}})
	if err != nil {
		n.t.Fatal(err)
	}
	defer c.CloseNow()
	err = wsjson.Write(ctx, c, map[string]any{"op": "acquire", "id": 1, "key": "gpu", "slots": 8, "weight": 2})
	for err == nil && response.Status == "" {
		err = wsjson.Read(ctx, c, &response)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return response
}
