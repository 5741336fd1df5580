//go:build linux

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// sigtermIgnoringJob is a shell script that ignores SIGTERM and prints the same lines as the holders in
// testdata, for each of its keys. Its arguments are the number of rounds, at 20 a second, and
// "SHARED SLOTS".
const sigtermIgnoringJob = `trap '' TERM
mode=$1
for i in $(seq "$0"); do
	read -r now _ </proc/uptime
	set -- ${HOLDFAST_RUN_FENCES:-$HOLDFAST_FENCING_TOKEN}
	for key in ${HOLDFAST_RUN_KEYS:-$HOLDFAST_KEY}; do echo "$key $1 $now $mode ${HOLDFAST_SLOT:--1}"; shift; done
	sleep 0.05
done`

// startPrograms starts at least two programs of each kind, each behind a relay of its own.
func (c *relayedCluster) startPrograms() {
	java := javaHolder(c.t)
	for i := 1; i <= 2; i++ {
		c.startHolder(fmt.Sprint("Python ", i), []string{"", "-async"}, "python3", "testdata/holder.py")
		c.startHolder(fmt.Sprint("JavaScript ", i), []string{""}, "node", "testdata/holder.mjs")
		c.startHolder(fmt.Sprint("Java ", i), []string{""}, java...)
	}
	switch {
	case c.draws["jobs"] == "shared":
		c.startJob(30, "false 1", "job")
		c.startJob(30, "true 1", "job", "--shared")
		c.startJob(40, "true 1", "job", "--shared")
	case c.draws["jobs"] == "semaphore":
		for range 3 {
			c.startJob(40, "false 2", "job", "--slots", "2")
		}
	case c.draws.on("small-limits"): // they leave no room for more keys
		c.startJob(30, "false 1", "job")
		c.startJob(60, "false 1", "job")
	default: // the second job waits for two of its keys, so its leases begin at different times
		c.startJob(30, "false 1", "job-b")
		c.startJob(60, "false 1", "job-c", "--also-key=job-a", "--also-key=job-b")
		c.startJob(10, "false 1", "job-c", "--also-key=job-d")
	}
}

// javaHolder returns the command of the holder in Java, which it compiles if necessary.
func javaHolder(t *testing.T) []string {
	return harness.JavaCommand(t, "RelayHolder", "testdata/RelayHolder.java")
}

// startHolder starts a program from testdata. It has one client for each suffix of its probe's key.
func (c *relayedCluster) startHolder(name string, probeSuffixes []string, argv ...string) {
	seed, uses := fmt.Sprint(c.rand.Int32()), c.draws.enabled("bound", "shared", "semaphores", "probe")
	if c.draws["route"] == "one-address" {
		uses = append(uses, "follow")
	}
	for _, suffix := range probeSuffixes {
		c.probes = append(c.probes, name+" probe-"+seed+suffix)
	}
	c.holds.start(name, nil, slices.Concat(argv, []string{seed, strings.Join(uses, " ")}, c.routeThrough(c.addRelay(nativePort)))...)
}

func (c *relayedCluster) startJob(rounds int, sharedAndSlots string, keyAndFlags ...string) {
	name := fmt.Sprint("run ", len(c.jobs)+1)
	c.jobs = append(c.jobs, name)
	c.holds.start(name, []int{0, 75, 76, 125}, slices.Concat(
		[]string{harness.Holdfast.Path(), "run", "--lease", "3s", "--wait", "4s", "--addr", c.jobAddrs()}, keyAndFlags,
		[]string{"--", "sh", "-c", sigtermIgnoringJob, fmt.Sprint(rounds), sharedAndSlots})...)
}

// jobAddrs returns a value for --addr, with a new relay. Through that the CLI would follow no redirect
// with an auth token, so it then gets the advertised one.
func (c *relayedCluster) jobAddrs() string {
	if !c.draws.on("tunnel") && c.advertised != nil && c.draws["auth"] != "" {
		return strings.Join(c.routeThrough(c.advertised), ",")
	}
	if !c.draws.on("tunnel") {
		return strings.Join(c.routeThrough(c.addRelay(nativePort)), ",")
	}
	r := c.addRelay(httpPort)
	addrs := r.addrs
	if c.draws["HTTP_STANDBY"] == "forward" { // only then is one URL enough
		addrs = c.routeThrough(r)
	}
	return "http://" + strings.Join(addrs, ",http://")
}

// routeThrough returns those of the relay's addresses that a program gets on the drawn route.
func (c *relayedCluster) routeThrough(r *relay) []string {
	switch c.draws["route"] {
	case "one-address":
		return []string{pick(c.rand, r.addrs...)}
	case "balancer":
		return []string{r.balancer}
	case "standby":
		return r.addrs[len(r.addrs)-1:]
	}
	return r.addrs
}
