package check

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// The documented resize from 3 to 5 to 3 nodes passes the chart's checks and keeps a held lock.
func TestChartResize(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"raft", "priority"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			values := "dnsDelaySeconds=20,mode=" + mode
			c := newChartCluster(t, values)
			c.start()
			c.awaitAcquire("held", http.StatusOK)
			claims := 3
			upgrade := func(peers, replicas int) {
				step := fmt.Sprintf("peers=%d,replicas=%d", peers, replicas)
				out, err := rolledOut(c.manifests, claims).renderUpgrade(t, values+","+step)
				if err != nil {
					t.Fatal(err)
				}
				c.apply(decodeManifests(t, out))
				claims = max(claims, replicas)
				c.awaitAcquire("held", http.StatusConflict)
			}
			upgrade(5, 3)
			upgrade(5, 5)
			for _, last := range []int{4, 3} {
				upgrade(5, last)
				name := podName(c.manifests, last)
				if mode == "raft" {
					eventually(t, "the removal of "+name, func() bool { // refused until the leader notices that the node has stopped
						return exec.Command(c.dir+"/bin/holdfast", "member", "remove", name, "--yes",
							"--auth-token-file", c.secretsDir+"/auth-token", "--http", c.podURLs()).Run() == nil
					})
				}
				runShell(t, c.dir, "rm -r "+name)
				claims--
			}
			upgrade(3, 3)
			c.awaitAcquire("free", http.StatusOK)
		})
	}
}

// The documented change from priority mode to Raft mode passes the chart's checks and keeps a held lock.
func TestChartModeSwitch(t *testing.T) {
	t.Parallel()
	const priority = "mode=priority,env.HOLDFAST_JOURNAL=always"
	c := newChartCluster(t, "dnsDelaySeconds=20,"+priority)
	c.start()
	eventually(t, "the first pod to be active", func() bool { return c.respondsOK(0, "/active") })
	c.awaitAcquire("held", http.StatusOK)
	for _, step := range []string{priority + ",replicas=1", priority + ",replicas=0", "mode=raft,replicas=3,env.HOLDFAST_JOURNAL="} {
		out, err := rolledOut(c.manifests, 3).renderUpgrade(t, "dnsDelaySeconds=20,"+step)
		if err != nil {
			t.Fatal(err)
		}
		c.apply(decodeManifests(t, out))
	}
	c.awaitAcquire("held", http.StatusConflict)
}

// A cluster forms and serves with the chart's TLS settings, and a certificate for the documented names.
func TestChartTLS(t *testing.T) {
	t.Parallel()
	c := newChartCluster(t, "dnsDelaySeconds=20,tls.existingSecret=certs")
	dir := c.secretsDir + "-tls"
	runShell(t, c.dir, "mkdir "+dir+" && cd "+dir+` && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes \
		-subj /CN=holdfast -addext 'subjectAltName=DNS:holdfast,DNS:*.holdfast-nodes' -keyout tls.key -out tls.crt && cp tls.crt ca.crt`)
	ca, err := os.ReadFile(dir + "/ca.crt")
	if err != nil {
		t.Fatal(err)
	}
	c.clientTLS = &tls.Config{ServerName: "holdfast", RootCAs: x509.NewCertPool()}
	c.clientTLS.RootCAs.AppendCertsFromPEM(ca)
	c.start()
	c.awaitAcquire("k", http.StatusOK)
}

// newChartCluster prepares the chart's pods with a resolver that does not lag.
func newChartCluster(t *testing.T, values string) *podCluster {
	c := newPodCluster(t, renderChart(t, "holdfast", values))
	c.dns.lag = 0
	return c
}

// start starts the pods that have never run, all at once, and waits until every pod is ready.
func (c *podCluster) start() {
	for n, p := range c.pods {
		if p.process == nil {
			c.replacePod(n)
		}
	}
	c.awaitReady()
}

// apply does what the controller of a Parallel StatefulSet does: it scales first, and if the pod
// template has changed, it then replaces the older pods one at a time, from the last to the first.
func (c *podCluster) apply(m manifests) {
	changed := !reflect.DeepEqual(c.manifests.statefulSet.Spec.Template, m.statefulSet.Spec.Template)
	replicas := int(*m.statefulSet.Spec.Replicas)
	kept := min(replicas, len(c.pods))
	for n := kept; n < len(c.pods); n++ {
		c.stopPod(n)
	}
	c.manifests, c.pods = m, append(c.pods[:kept], make([]pod, replicas-kept)...)
	c.start()
	if !changed {
		return
	}
	for n := range slices.Backward(c.pods[:kept]) {
		c.replacePod(n)
		c.awaitReady()
	}
}

// awaitReady waits for the readiness probe of every pod, including its initial delay.
func (c *podCluster) awaitReady() {
	delay := c.manifests.statefulSet.Spec.Template.Spec.Containers[0].ReadinessProbe.InitialDelaySeconds
	notBefore := time.Now().Add(time.Duration(delay) * time.Second / timeSpeedup)
	for n := range c.pods {
		eventually(c.t, "the readiness of "+podName(c.manifests, n), func() bool {
			if c.hasSplitBrain() {
				c.t.Fatal("two active nodes")
			}
			return time.Now().After(notBefore) && c.respondsOK(n, "/readyz")
		})
	}
}

// awaitAcquire tries to acquire a key until a node decides the request, and checks the status.
func (c *podCluster) awaitAcquire(key string, want int) {
	c.t.Helper()
	var got int
	eventually(c.t, "a decision on "+key, func() bool {
		got = c.requestStatus(0, "POST", "/v1/acquire?lease=600&try=1&key="+key)
		return got != 0 && got < http.StatusInternalServerError
	})
	if got != want {
		c.t.Fatalf("acquire of %s: status %d, want %d", key, got, want)
	}
}

// podURLs returns the pods' HTTP addresses, separated by commas.
func (c *podCluster) podURLs() string {
	var urls []string
	for _, p := range c.pods {
		urls = append(urls, "http://"+p.ip.String()+":7621")
	}
	return strings.Join(urls, ",")
}
