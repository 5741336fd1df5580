package config

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	clusterSecretEnv = "HOLDFAST_CLUSTER_SECRET=correct horse battery"
	behindProxyEnv   = "HOLDFAST_HTTP_ADDR=127.0.0.1:7621" // lets a node have remote peers and no authentication
)

// Peer lists for a cluster on three machines, and for one on a single machine.
const (
	remotePeersEnv   = "HOLDFAST_PEERS=n1=http://10.0.0.1:7621,n2=http://n2.example:7621,n3=http://[fd00::3]:7621"
	anonymousEnv     = "HOLDFAST_ALLOW_ANONYMOUS=true"
	loopbackPeersEnv = "HOLDFAST_PEERS=n1=http://localhost:7621,n2=http://127.0.0.1:7631,n3=http://[::1]:7641"
)

func TestClusterRelations(t *testing.T) {
	for name, c := range map[string]struct {
		vars []string
		want []string
	}{
		"sound":            {[]string{remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1"}, nil},
		"one machine":      {[]string{loopbackPeersEnv, clusterSecretEnv, "HOLDFAST_NODE=n3"}, nil},
		"a cluster of one": {[]string{"HOLDFAST_PEERS=n1=http://10.0.0.1:7621", clusterSecretEnv, "HOLDFAST_NODE=n1"}, nil},
		"no secret": {[]string{remotePeersEnv, behindProxyEnv, "HOLDFAST_NODE=n1"},
			[]string{"HOLDFAST_CLUSTER_SECRET: is required with HOLDFAST_PEERS: give every node the same secret of at least 12 characters"}},
		"native ports": {[]string{"HOLDFAST_PEERS=n1=http://10.0.0.1:7620,n2=http://10.0.0.2:7620", behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1"},
			[]string{"HOLDFAST_PEERS: has n1=http://10.0.0.1:7620, which is this node's native port: list the HTTP ports (here 7621)"}},
		"owners without identities": {[]string{"HOLDFAST_OWNER_ONLY=true"},
			[]string{"HOLDFAST_OWNER_ONLY: requires HOLDFAST_TOKENS_FILE, which gives clients their identities"}},
		"a secret alone": {[]string{clusterSecretEnv},
			[]string{"HOLDFAST_CLUSTER_SECRET: is set, but HOLDFAST_PEERS is not: list the nodes there, or unset the secret for a standalone node"}},
		"not in the list": {[]string{remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n4"},
			[]string{`HOLDFAST_NODE: "n4" is not in HOLDFAST_PEERS, which has n1, n2, n3: set it to this node's name in that list`}},
		"heartbeat":         {[]string{"HOLDFAST_HEARTBEAT=1s"}, []string{"HOLDFAST_HEARTBEAT: 1s is not less than HOLDFAST_SUSPICION (1s)"}},
		"a short suspicion": {[]string{"HOLDFAST_SUSPICION=101ms"}, nil},
		"a long suspicion":  {[]string{"HOLDFAST_SUSPICION=1m"}, nil},
		"start grace": {[]string{"HOLDFAST_START_GRACE=2s", "HOLDFAST_SUSPICION=2s"}, []string{
			"HOLDFAST_START_GRACE: 2s is not longer than HOLDFAST_SUSPICION (2s)"}},
		"raft": {[]string{remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1", "HOLDFAST_CLUSTER_MODE=raft", "HOLDFAST_DATA_DIR=/data"}, nil},
		"raft with a journal": {[]string{remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1", "HOLDFAST_CLUSTER_MODE=raft", "HOLDFAST_DATA_DIR=/data", "HOLDFAST_JOURNAL=interval"}, []string{
			"HOLDFAST_JOURNAL: applies to priority mode only: unset it, because in Raft mode every response waits for fsync on a majority"}},
		"raft alone": {[]string{"HOLDFAST_CLUSTER_MODE=raft", "HOLDFAST_REPLICATION=ack"}, []string{
			"HOLDFAST_PEERS: lists 0 nodes; HOLDFAST_CLUSTER_MODE=raft needs at least 3",
			"HOLDFAST_DATA_DIR: is required with HOLDFAST_CLUSTER_MODE=raft: give each node a persistent directory of its own",
			"HOLDFAST_REPLICATION: applies to priority mode only: unset it, because in Raft mode every response waits for fsync on a majority"}},
		// Loopback addresses are useless to clients of a cluster on several machines.
		"loopback, native": {[]string{remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1", "HOLDFAST_ADVERTISE_NATIVE=localhost:7620"}, []string{
			"HOLDFAST_ADVERTISE_NATIVE: localhost:7620 is reachable only from this machine: use an address that all clients can reach"}},
		"loopback, HTTP": {[]string{remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1", "HOLDFAST_ADVERTISE_HTTP=http://127.0.0.9:7621,http://[::1]:1"}, []string{
			"HOLDFAST_ADVERTISE_HTTP: http://127.0.0.9:7621,http://[::1]:1 is reachable only from this machine: add an address that all clients can reach"}},
		"loopback beside another": {[]string{remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1", "HOLDFAST_ADVERTISE_HTTP=http://localhost:7621,http://n1:7621"}, nil},
		"loopback, as in the list": {[]string{"HOLDFAST_PEERS=n1=http://localhost:7621,n2=http://b:1", behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1"}, []string{
			"HOLDFAST_ADVERTISE_HTTP: http://localhost:7621 is reachable only from this machine: add an address that all clients can reach",
			"HOLDFAST_ADVERTISE_NATIVE: localhost:7620 is reachable only from this machine: use an address that all clients can reach"}},
		"any native port": {[]string{remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1", "HOLDFAST_NATIVE_ADDR=10.0.0.1:0", anonymousEnv}, []string{
			"HOLDFAST_ADVERTISE_NATIVE: is required when HOLDFAST_NATIVE_ADDR (10.0.0.1:0) has port 0 and HOLDFAST_PEERS is set"}},
		"too many addresses": {[]string{remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1", "HOLDFAST_ADVERTISE_HTTP=" + strings.Repeat("http://n1:1,", 8) + "http://n1:1"}, []string{
			"HOLDFAST_ADVERTISE_HTTP: has 9 addresses; a cluster node can advertise at most 8"}},
		// A setting that is invalid by itself is not compared with others.
		"a bad list": {[]string{"HOLDFAST_PEERS=n1", clusterSecretEnv, "HOLDFAST_NODE=n9"}, []string{
			`HOLDFAST_PEERS: "n1" has "n1", which is not NAME=ADDRESS; allowed: 1 to 8 entries NAME=http://HOST:PORT`}},
	} {
		t.Run(name, func(t *testing.T) {
			if got := loadEnv(t, c.vars...).Problems; !slices.Equal(got, c.want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
		})
	}
}

// In a cluster, the advertised addresses default to the node's entry in HOLDFAST_PEERS, regardless
// of its listen addresses.
func TestAdvertisedInACluster(t *testing.T) {
	for _, c := range []struct {
		vars         []string
		native, http string
	}{
		{[]string{remotePeersEnv, behindProxyEnv, "HOLDFAST_NODE=n1"}, "10.0.0.1:7620", "[http://10.0.0.1:7621]"},
		{[]string{remotePeersEnv, behindProxyEnv, "HOLDFAST_NODE=n2", "HOLDFAST_NATIVE_ADDR=:7000", "HOLDFAST_HTTP_ADDR=0.0.0.0:1"}, "n2.example:7000", "[http://n2.example:7621]"},
		{[]string{remotePeersEnv, behindProxyEnv, "HOLDFAST_NODE=n3", "HOLDFAST_ADVERTISE_HTTP=http://n3:1"}, "[fd00::3]:7620", "[http://n3:1]"},
		{[]string{remotePeersEnv, behindProxyEnv, "HOLDFAST_NODE=n3", "HOLDFAST_ADVERTISE_NATIVE=n3:1"}, "n3:1", "[http://[fd00::3]:7621]"},
	} {
		s := loadEnv(t, append(c.vars, clusterSecretEnv, anonymousEnv)...)
		if len(s.Problems) != 0 || string(s.AdvertiseNative) != c.native || fmt.Sprint(s.AdvertiseHTTP) != c.http {
			t.Errorf("%q: problems %q, advertised %q and %s; want %q and %s", c.vars, s.Problems, s.AdvertiseNative, s.AdvertiseHTTP, c.native, c.http)
		}
	}
}

// Peer host names pass the Host header check, because redirects send browsers to them.
func TestPeersAreKnownHosts(t *testing.T) {
	hosts := loadEnv(t, remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1").knownHosts()
	for _, want := range []string{"10.0.0.1", "n2.example", "fd00::3"} {
		if !slices.Contains(hosts, want) {
			t.Errorf("%q has no %s", hosts, want)
		}
	}
}

func TestClusterConfig(t *testing.T) {
	if c := loadEnv(t).clusterConfig(); c != nil {
		t.Errorf("without peers: %+v", c)
	}
	if got := loadEnv(t, remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n2", "HOLDFAST_SUSPICION=3s").clusterConfig().Machine.StartGrace; got != 6*time.Second {
		t.Errorf("with a suspicion time of 3 s the start-up grace is %v", got)
	}
	m := loadEnv(t, remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n2", "HOLDFAST_HEARTBEAT=50ms", "HOLDFAST_SUSPICION=500ms", "HOLDFAST_START_GRACE=5s",
		"HOLDFAST_TAKEBACK_DELAY=0", "HOLDFAST_PREEMPT=false", "HOLDFAST_REPLICATION=ack").clusterConfig().Machine
	m.Incarnation = 1 // normally set by the node
	if err := m.Validate(); err != nil {
		t.Error(err)
	}
	if m.Rank != 1 || !slices.Equal(m.Names, []string{"n1", "n2", "n3"}) || m.Heartbeat != 50*time.Millisecond ||
		m.FailureTimeout != 500*time.Millisecond || m.StartGrace != 5*time.Second || m.FailbackDelay != 0 || m.Preempt || !m.Ack {
		t.Errorf("%+v", m)
	}
}

// Peers compare the setting only where it has an effect.
func TestOwnerOnlyIsComparedWithATokensFile(t *testing.T) {
	file := "HOLDFAST_TOKENS_FILE=" + writeTempFile(t, "")
	for vars, want := range map[string]string{
		"HOLDFAST_AUTH_TOKEN=the-single-token": "", file: " owner_only=true", file + "\nHOLDFAST_OWNER_ONLY=false": "",
	} {
		if s := loadEnv(t, strings.Split(vars, "\n")...); len(s.Problems) > 0 || s.NodeConfig().MoreLimits != want {
			t.Errorf("%s: %q, problems %q", vars, s.NodeConfig().MoreLimits, s.Problems)
		}
	}
}

func TestNodeDoesNotListenOnLoopbackByDefaultWithRemotePeers(t *testing.T) {
	resolveTCPAddr = func(network, addr string) (*net.TCPAddr, error) {
		if strings.HasPrefix(addr, "unknown.test:") {
			return nil, &net.DNSError{IsNotFound: true}
		}
		return net.ResolveTCPAddr(network, strings.NewReplacer("here.test", "127.0.1.1", "there.test", "10.0.0.2").Replace(addr))
	}
	t.Cleanup(func() { resolveTCPAddr = net.ResolveTCPAddr })
	const remote = "n1=10.0.0.1:7621,n2=10.0.0.2:7621"
	for name, c := range map[string]struct{ peers, native, http, advice string }{
		"no addresses":                     {remote, "", "", "set HOLDFAST_HTTP_ADDR=:7621 and HOLDFAST_NATIVE_ADDR=:7620 to"},
		"bare ports":                       {remote, "8000", "8001", "set HOLDFAST_HTTP_ADDR=:8001 and HOLDFAST_NATIVE_ADDR=:8000 to"},
		"only a native address":            {remote, ":7620", "", "set HOLDFAST_HTTP_ADDR=:7621 to"},
		"its own name is loopback":         {"n1=here.test:7621,n2=there.test:7621", "", "", "the peer n2=http://there.test:7621 cannot"},
		"a peer's name does not resolve":   {"n1=here.test:7621,n2=unknown.test:7621", "", "", "the peer n2="},
		"one of the peers is remote":       {"n1=here.test:7621,n2=here.test:7631,n3=there.test:7621", "", "", "the peer n3="},
		"only an HTTP address":             {remote, "", ":7621", ""},
		"behind a local proxy":             {remote, "", "127.0.0.1:7621", ""},
		"behind a local proxy, by name":    {remote, "", "localhost:7621", ""},
		"a local cluster with names":       {"n1=here.test:7621,n2=here.test:7631", "7620", "7621", ""},
		"the peers are behind local ports": {"n1=there.test:7621,n2=n2.localhost:7631", "", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := loadEnv(t, "HOLDFAST_PEERS="+c.peers, "HOLDFAST_NATIVE_ADDR="+c.native, "HOLDFAST_HTTP_ADDR="+c.http, "HOLDFAST_NODE=n1", clusterSecretEnv, anonymousEnv)
			if got := strings.Join(s.Problems, "\n"); !strings.Contains(got, c.advice) || (got == "") != (c.advice == "") {
				t.Errorf("got %q, want %q", got, c.advice)
			}
			if reloaded := Load(Sources{reloading: true}); len(reloaded.Problems) > 0 {
				t.Errorf("a reload is refused: %q", reloaded.Problems)
			}
		})
	}
}

// A stopping node may wait for its peers for several failure-detection timeouts.
func TestStopTimeoutFollowsSuspicion(t *testing.T) {
	for want, env := range map[time.Duration][]string{
		15 * time.Second: {"HOLDFAST_SUSPICION=1s"},
		40 * time.Second: {"HOLDFAST_SUSPICION=4s"},
		5 * time.Second:  {"HOLDFAST_SUSPICION=4s", "HOLDFAST_STOP_TIMEOUT=5s"},
	} {
		env = append(env, remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n2")
		if got := loadEnv(t, env...).StopTimeout.Duration(); got != want {
			t.Errorf("with %v the stop timeout is %v, want %v", env, got, want)
		}
	}
}
