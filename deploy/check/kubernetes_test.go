package check

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// What refers to each other has to fit: a selector that selects nothing is
// valid YAML.
func TestManifestsFitTogether(t *testing.T) { inBothModes(t, manifestsFitTogether) }

func manifestsFitTogether(t *testing.T, m manifests) {
	pod := m.set.Spec.Template
	for name, service := range m.services {
		if !selects(service.Spec.Selector, pod.Labels) {
			t.Errorf("service %s selects no pod", name)
		}
		for _, port := range service.Spec.Ports {
			if containerPort(pod.Spec.Containers[0], port.TargetPort.StrVal) != port.Port {
				t.Errorf("service %s: port %s leads elsewhere", name, port.Name)
			}
		}
	}
	if !selects(m.set.Spec.Selector.MatchLabels, pod.Labels) || !selects(m.budget.Spec.Selector.MatchLabels, pod.Labels) {
		t.Error("the set or its disruption budget selects no pod")
	}
	nodes := m.services[m.set.Spec.ServiceName]
	if nodes == nil || nodes.Spec.ClusterIP != corev1.ClusterIPNone || !nodes.Spec.PublishNotReadyAddresses {
		t.Error("the set's own service has to be headless and to publish addresses that are not ready")
	}
	if peers := strings.Split(environment(t, m, 0)["HOLDFAST_PEERS"], ","); len(peers) != int(*m.set.Spec.Replicas) {
		t.Errorf("%d peers, %d replicas", len(peers), *m.set.Spec.Replicas)
	}
}

func selects(selector, labels map[string]string) bool {
	for key, value := range selector {
		if labels[key] != value {
			return false
		}
	}
	return len(selector) > 0
}

func containerPort(c corev1.Container, name string) int32 {
	for _, port := range c.Ports {
		if port.Name == name {
			return port.ContainerPort
		}
	}
	return 0
}

// environment is what Kubernetes would give to the nth pod's container.
func environment(t *testing.T, m manifests, n int) map[string]string {
	t.Helper()
	env := map[string]string{}
	for _, v := range m.set.Spec.Template.Spec.Containers[0].Env {
		switch {
		case v.ValueFrom == nil:
			env[v.Name] = v.Value
		case v.ValueFrom.FieldRef != nil && v.ValueFrom.FieldRef.FieldPath == "metadata.name":
			env[v.Name] = podName(m, n)
		default:
			t.Fatalf("%s: this test does not know where that comes from", v.Name)
		}
	}
	return env
}

func podName(m manifests, n int) string { return fmt.Sprintf("%s-%d", m.set.Name, n) }

// Three containers with the manifests' environment, mounts, names and rights
// become a cluster that answers as the manifests' comments say.
func TestManifestsRun(t *testing.T) { inBothModes(t, manifestsRun) }

func manifestsRun(t *testing.T, m manifests) {
	network := docker(t, "network", "create", fmt.Sprintf("holdfast-check-%d", os.Getpid()))
	t.Cleanup(func() { docker(t, "network", "rm", network) })
	secrets := secretFiles(t)

	var pods []string
	for n := range int(*m.set.Spec.Replicas) {
		pods = append(pods, startPod(t, m, n, network, secrets))
	}
	for _, id := range pods {
		await(t, "readiness", func() bool {
			return docker(t, "inspect", "-f", "{{.State.Health.Status}}", id) == "healthy"
		})
	}

	// The native addresses of the comment at the top, asked from within.
	var addrs []string
	for n := range pods {
		addrs = append(addrs, podName(m, n)+"."+m.set.Spec.ServiceName+":7620")
	}
	inside := []string{"run", "--rm", "--network", network, "-v", secrets + ":/etc/holdfast:ro", "--entrypoint", "/bin/holdfast",
		image, "--auth-token-file", "/etc/holdfast/auth-token", "--addr", strings.Join(addrs, ",")}
	roles := docker(t, append(inside, "ping", "-c", "1")...)
	preferred := strings.Contains(strings.Split(roles, "\n")[1], "active")
	elected := environment(t, m, 0)["HOLDFAST_CLUSTER_MODE"] == "raft" // any node may lead until the failback
	if strings.Count(roles, "standby") != len(pods)-1 || !preferred && !elected {
		t.Errorf("the first should be active, the others not:\n%s", roles)
	}
	docker(t, append(inside, "run", "job", "--", "/bin/holdfast", "version")...)
}

// secretFiles is the secret that the comment at the top of the manifests makes,
// mounted as a pod has it.
func secretFiles(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, value := range map[string]string{"cluster-secret": "between-the-nodes-1", "auth-token": "what-clients-show-1"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(value), 0o444); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func startPod(t *testing.T, m manifests, n int, network, secrets string) string {
	t.Helper()
	args := []string{"run", "-d", "--network", network, "--hostname", podName(m, n),
		"--network-alias", podName(m, n) + "." + m.set.Spec.ServiceName,
		"--read-only", "--cap-drop", "ALL", "--security-opt", "no-new-privileges",
		"-v", secrets + ":/etc/holdfast:ro", "-v", "/data"}
	for name, value := range maps.All(environment(t, m, n)) {
		args = append(args, "-e", name+"="+value)
	}
	id := docker(t, append(args, image)...)
	t.Cleanup(func() { docker(t, "rm", "-f", "-v", id) })
	return id
}
