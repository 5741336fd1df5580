//go:build linux

package cluster

import (
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

const operatorToken = "an-operator-token-for-tests"

// smallLimits leave room for the probes, but the programs reach several of them.
var smallLimits = []string{
	"HOLDFAST_MAX_KEYS=7", "HOLDFAST_MAX_WAITERS_PER_KEY=2", "HOLDFAST_MAX_PENDING=4",
	"HOLDFAST_OUTPUT_LIMIT=64KiB", "HOLDFAST_MAX_BUFFER_BYTES=1MiB",
}

// relayedCluster is a cluster with programs that reach it only through relays.
type relayedCluster struct {
	*testCluster
	draws  draws
	relays []*relay
	holds  *holdRecorder

	probes, jobs []string // by their names in holds.grants

	advertised *relay // nil unless the route needs redirects
}

func startRelayedCluster(t *testing.T, rnd *rand.Rand, d draws) *relayedCluster {
	size := 3
	if d["mode"] == "single" {
		size = 1
	}
	c := &relayedCluster{testCluster: newCluster(t, size, d.settings()...), draws: d}
	c.rand = rnd
	c.assignDataDirs()
	c.advertiseRelay()
	authToken := c.configureAuth()
	c.startStoppedNodes()
	c.holds = newHoldRecorder(t, authToken)
	c.startPrograms()
	return c
}

// settings returns the environment that all nodes share.
func (d draws) settings() []string {
	// Without failback, the node that a fault hits still has the role that the test has seen.
	env := []string{noFailback, harness.DefaultFailureTimeout}
	switch d["mode"] {
	case "single":
		env = append(env, "HOLDFAST_PEERS=", "HOLDFAST_CLUSTER_SECRET=")
	case "raft":
		env = append(env, raftMode)
	default:
		env = append(env, "HOLDFAST_REPLICATION="+d["mode"])
		if !d.on("lossy") {
			env = append(env, harness.LongFailureTimeout) // a stall of the machine must not act as a partition
		}
	}
	if d.on("small-limits") {
		env = append(env, smallLimits...)
	}
	for name, value := range d {
		if name == strings.ToUpper(name) {
			env = append(env, "HOLDFAST_"+name+"="+value)
		}
	}
	return env
}

// advertiseRelay keeps programs that follow redirects from bypassing the relays. The nodes advertise
// a relay if the route needs redirects, and otherwise an unreachable address.
func (c *relayedCluster) advertiseRelay() {
	if c.draws["route"] != "one-address" {
		c.setEnvEverywhere("HOLDFAST_ADVERTISE_NATIVE", harness.ReserveHost(c.t)+":17619")
		return
	}
	c.advertised = c.addRelay(nativePort)
	for i, n := range c.nodes {
		n.setEnv("HOLDFAST_ADVERTISE_NATIVE", c.advertised.addrs[i])
	}
}

func (c *relayedCluster) addRelay(port string) *relay {
	r := newRelay(c.testCluster, port)
	c.relays = append(c.relays, r)
	return r
}

func (c *relayedCluster) setEnvEverywhere(name, value string) {
	for _, n := range c.nodes {
		n.setEnv(name, value)
	}
}

// configureAuth returns the programs' auth token, or "".
func (c *relayedCluster) configureAuth() string {
	if c.draws["auth"] == "" {
		return ""
	}
	c.setEnvEverywhere("HOLDFAST_AUTH_TOKEN", operatorToken)
	c.httpClient.Transport = operatorTransport{c.httpClient.Transport}
	if c.draws["auth"] == "token" {
		return operatorToken
	}
	file := filepath.Join(c.t.TempDir(), "tokens")
	token, err := cliCommand(timeoutContext(c.t), "token", "program", "--scope", "lock", "--file", file).Output()
	if err != nil {
		c.t.Fatal(err)
	}
	c.setEnvEverywhere("HOLDFAST_TOKENS_FILE", file)
	return strings.TrimSpace(string(token))
}

// operatorTransport adds operatorToken to every request.
type operatorTransport struct{ next http.RoundTripper }

func (o operatorTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+operatorToken)
	return o.next.RoundTrip(r)
}
