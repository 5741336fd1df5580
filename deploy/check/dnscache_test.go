package check

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"holdfast/internal/test/harness"
)

const (
	timeSpeedup  = 10 // divides the DNS cache time and the manifest's delays
	dnsCacheTime = 30 * time.Second / timeSpeedup
)

// With a new address for every pod and a resolver that lags by its whole cache time, a cold start and a rolling upgrade
// never have two active nodes. Only readiness paces the upgrade, as it does for evictions.
func TestManifestsWithCachingDNS(t *testing.T) {
	t.Parallel()
	inBothModes(t, checkManifestsWithCachingDNS)
}

func checkManifestsWithCachingDNS(t *testing.T, m manifests) {
	if time.Duration(m.statefulSet.Spec.MinReadySeconds)*time.Second <= dnsCacheTime*timeSpeedup {
		t.Error("minReadySeconds is not above the cache time")
	}
	c := newPodCluster(t, m)
	readinessDelay := time.Duration(m.statefulSet.Spec.Template.Spec.Containers[0].ReadinessProbe.InitialDelaySeconds) * time.Second / timeSpeedup
	awaitAlone := func(n int, path string, delay time.Duration) {
		notBefore := time.Now().Add(delay)
		eventually(t, podName(m, n)+path, func() bool {
			if c.hasSplitBrain() {
				t.Fatalf("two active nodes while waiting for %s%s", podName(m, n), path)
			}
			return time.Now().After(notBefore) && c.respondsOK(n, path)
		})
	}
	for n := range c.pods {
		c.replacePod(n)
	}
	awaitAlone(0, "/active", readinessDelay)
	if status := c.requestStatus(0, "POST", "/v1/acquire?key=k&lease=600"); status != http.StatusOK {
		t.Fatalf("acquire: %d", status)
	}
	for n := range slices.Backward(c.pods) {
		c.replacePod(n)
		awaitAlone(n, "/readyz", readinessDelay)
	}
	awaitAlone(0, "/active", 0)
	if status := c.requestStatus(0, "POST", "/v1/acquire?key=k&try=1"); status != http.StatusConflict {
		t.Errorf("acquire of the held key after the upgrade: %d", status)
	}
}

// This shows that the emulation can detect a split brain: the default start grace is shorter than
// the DNS cache time.
func TestCachingDNSSplitsAClusterWithDefaults(t *testing.T) {
	t.Parallel()
	c := newPodCluster(t, readManifests(t, "holdfast.yaml"))
	c.dns.lag = dnsCacheTime * timeSpeedup
	for n := range c.pods {
		c.replacePod(n, "HOLDFAST_START_GRACE=")
	}
	eventually(t, "a split brain", c.hasSplitBrain)
}

// podCluster runs the manifest's pods as processes, each on a loopback address that is used only once.
type podCluster struct {
	t               *testing.T
	manifests       manifests
	dir, secretsDir string
	dns             *laggingResolver
	pods            []pod
	clientTLS       *tls.Config // nil without TLS
}

type pod struct {
	ip      netip.Addr
	process *harness.Process // nil before the first start
}

func reserveIP(t *testing.T) netip.Addr { return netip.MustParseAddr(harness.ReserveHost(t)) }

func newPodCluster(t *testing.T, m manifests) *podCluster {
	harness.NeedRoot(t, "giving the nodes a resolver of their own")
	ip := reserveIP(t)
	c := &podCluster{t, m, t.TempDir(), writeSecretFiles(t), startResolver(t, ip), make([]pod, *m.statefulSet.Spec.Replicas), nil}
	writeFile(t, c.dir+"/resolv.conf", "nameserver "+ip.String()+"\n")
	copyBinaries(t, c.dir)
	return c
}

// stopPod shuts the nth pod down if it is running.
func (c *podCluster) stopPod(n int) {
	if old := c.pods[n].process; old != nil && old.Running() {
		old.Stop()
	}
}

// replacePod stops the nth pod, and starts it at a new address.
func (c *podCluster) replacePod(n int, overrides ...string) {
	c.stopPod(n)
	ip, name := reserveIP(c.t), podName(c.manifests, n)
	c.dns.publish(name+"."+c.manifests.statefulSet.Spec.ServiceName+".", ip)
	cmd := exec.Command("unshare", "--mount", "sh", "-c", "mount --bind resolv.conf /etc/resolv.conf && exec bin/holdfastd")
	cmd.Dir = c.dir
	for variable, value := range podEnv(c.t, c.manifests, n) {
		if d, err := time.ParseDuration(value); err == nil {
			value = (d / timeSpeedup).String()
		}
		cmd.Env = append(cmd.Env, variable+"="+strings.Replace(value, "/etc/holdfast", c.secretsDir, 1))
	}
	cmd.Env = append(cmd.Env, "HOLDFAST_DATA_DIR="+name, "HOLDFAST_NATIVE_ADDR="+ip.String(), "HOLDFAST_HTTP_ADDR="+ip.String())
	cmd.Env = append(cmd.Env, overrides...)
	c.pods[n] = pod{ip, harness.Start(c.t, cmd)}
}

// requestStatus sends a request to the nth pod and returns the response's status, or 0 if there is
// no response.
func (c *podCluster) requestStatus(n int, method, path string) int {
	scheme := "http://"
	if c.clientTLS != nil {
		scheme = "https://"
	}
	req, _ := http.NewRequest(method, scheme+c.pods[n].ip.String()+":7621"+path, nil)
	req.Header.Set("X-Holdfast-Auth", "what-clients-show-1")
	transport := &http.Transport{TLSClientConfig: c.clientTLS, DisableKeepAlives: true}
	resp, err := (&http.Client{Timeout: testTimeout, Transport: transport}).Do(req)
	if err != nil {
		return 0
	}
	resp.Body.Close()
	return resp.StatusCode
}

func (c *podCluster) respondsOK(n int, path string) bool {
	return c.requestStatus(n, "GET", path) == http.StatusOK
}

// hasSplitBrain reports whether two nodes are active. It checks the first one again, so that a
// switchover between two requests does not count.
func (c *podCluster) hasSplitBrain() bool {
	var active []int
	for n := range c.pods {
		if c.respondsOK(n, "/active") {
			active = append(active, n)
		}
	}
	return len(active) > 1 && c.respondsOK(active[0], "/active")
}

// laggingResolver is a worst-case DNS cache: every change, including a new name, becomes visible
// only after lag.
type laggingResolver struct {
	lag     time.Duration
	records sync.Map // maps host names to netip.Addr
}

func (r *laggingResolver) publish(name string, ip netip.Addr) {
	time.AfterFunc(r.lag, func() { r.records.Store(name, ip) })
}

func startResolver(t *testing.T, ip netip.Addr) *laggingResolver {
	conn, err := net.ListenPacket("udp", ip.String()+":53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	r := &laggingResolver{lag: dnsCacheTime}
	go func() {
		buf := make([]byte, 1500)
		for {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			conn.WriteTo(r.answerQuery(buf[:n]), from)
		}
	}()
	return r
}

func (r *laggingResolver) answerQuery(query []byte) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil || len(m.Questions) != 1 {
		return nil
	}
	q := m.Questions[0]
	m.Response, m.RecursionAvailable = true, true
	if ip, known := r.records.Load(q.Name.String()); !known {
		m.RCode = dnsmessage.RCodeNameError
	} else if q.Type == dnsmessage.TypeA {
		m.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
			Body:   &dnsmessage.AResource{A: ip.(netip.Addr).As4()},
		}}
	}
	packed, _ := m.Pack()
	return packed
}
