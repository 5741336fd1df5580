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

// Selectors, ports and names in the manifests must match each other. Parsing alone would accept a
// selector that selects nothing.
func TestManifestReferencesMatch(t *testing.T) { inBothModes(t, checkManifestReferences) }

func checkManifestReferences(t *testing.T, m manifests) {
	pod := m.statefulSet.Spec.Template
	for name, service := range m.services {
		if !selectorMatches(service.Spec.Selector, pod.Labels) {
			t.Errorf("service %s selects no pod", name)
		}
		for _, port := range service.Spec.Ports {
			if containerPort(pod.Spec.Containers[0], port.TargetPort.StrVal) != port.Port {
				t.Errorf("service %s: port %s leads elsewhere", name, port.Name)
			}
		}
	}
	if !selectorMatches(m.statefulSet.Spec.Selector.MatchLabels, pod.Labels) || !selectorMatches(m.disruptionBudget.Spec.Selector.MatchLabels, pod.Labels) {
		t.Error("the set or its disruption budget selects no pod")
	}
	nodes := m.services[m.statefulSet.Spec.ServiceName]
	if nodes == nil || nodes.Spec.ClusterIP != corev1.ClusterIPNone || !nodes.Spec.PublishNotReadyAddresses {
		t.Error("the set's own service has to be headless and to publish addresses that are not ready")
	}
	if peers := strings.Split(podEnv(t, m, 0)["HOLDFAST_PEERS"], ","); len(peers) != int(*m.statefulSet.Spec.Replicas) {
		t.Errorf("%d peers, %d replicas", len(peers), *m.statefulSet.Spec.Replicas)
	}
}

func selectorMatches(selector, labels map[string]string) bool {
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

// podEnv returns the environment that Kubernetes would give the nth pod's container.
func podEnv(t *testing.T, m manifests, n int) map[string]string {
	t.Helper()
	env := map[string]string{}
	for _, v := range m.statefulSet.Spec.Template.Spec.Containers[0].Env {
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

func podName(m manifests, n int) string { return fmt.Sprintf("%s-%d", m.statefulSet.Name, n) }

// Three containers with the manifests' environment, mounts, names and privileges form a cluster
// that works as the manifests' comments describe.
func TestManifestsRun(t *testing.T) {
	t.Parallel()
	inBothModes(t, checkManifestsRun)
}

func checkManifestsRun(t *testing.T, m manifests) {
	requireImage(t)
	network := docker(t, "network", "create", uniqueName())
	t.Cleanup(func() { docker(t, "network", "rm", network) })
	secrets := writeSecretFiles(t)

	var pods []string
	for n := range int(*m.statefulSet.Spec.Replicas) {
		pods = append(pods, startPod(t, m, n, network, secrets))
	}
	for _, id := range pods {
		awaitHealthy(t, id)
	}

	// Use the native addresses from the manifests' header comment, from inside the container
	// network.
	var addrs []string
	for n := range pods {
		addrs = append(addrs, podName(m, n)+"."+m.statefulSet.Spec.ServiceName+":7620")
	}
	inside := []string{"run", "--rm", "--network", network, "-v", secrets + ":/etc/holdfast:ro", "--entrypoint", "/bin/holdfast",
		imageName, "--auth-token-file", "/etc/holdfast/auth-token", "--addr", strings.Join(addrs, ",")}
	roles := docker(t, append(inside, "ping", "-c", "1")...)
	preferred := strings.Contains(strings.Split(roles, "\n")[1], "active")
	elected := podEnv(t, m, 0)["HOLDFAST_CLUSTER_MODE"] == "raft" // any node may lead until the failback
	if strings.Count(roles, "standby") != len(pods)-1 || !preferred && !elected {
		t.Errorf("the first should be active, the others not:\n%s", roles)
	}
	docker(t, append(inside, "run", "job", "--", "/bin/holdfast", "version")...)
}

// writeSecretFiles creates the files of the Secret that the manifests' header comment describes, as
// a pod would see them, and returns their directory.
func writeSecretFiles(t *testing.T) string {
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
		"--network-alias", podName(m, n) + "." + m.statefulSet.Spec.ServiceName,
		"--read-only", "--cap-drop", "ALL", "--security-opt", "no-new-privileges",
		"-v", secrets + ":/etc/holdfast:ro", "-v", "/data"}
	for name, value := range maps.All(podEnv(t, m, n)) {
		args = append(args, "-e", name+"="+value)
	}
	id := docker(t, append(args, imageName)...)
	t.Cleanup(func() { docker(t, "rm", "-f", "-v", id) })
	return id
}
