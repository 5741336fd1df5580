//go:build kubernetes

package check

import "testing"

// TestKubernetes runs the chart, the manifests and docs/running/kubernetes.md on a real cluster.
// "make test-kubernetes" runs it. The scenarios mostly wait, so the longest ones come first.
func TestKubernetes(t *testing.T) {
	images := buildClusterImages(t)
	c := openCluster(t, images)
	run := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
	inNamespace := func(name string, test func(*namespace)) {
		run(name, func(t *testing.T) { test(c.newNamespace(t)) })
	}
	run("machines", func(t *testing.T) { testMachines(t, images) })
	run("small-cluster", func(t *testing.T) { testSmallCluster(t, images) })
	inNamespace("manual", testManual)
	inNamespace("five-pods", testFivePods)
	for _, mode := range []string{"raft", "priority"} {
		inNamespace("resize-"+mode, func(ns *namespace) { testResize(ns, mode) })
		inNamespace("upgrade-"+mode, func(ns *namespace) { testUpgradeAndRestart(ns, mode) })
	}
	inNamespace("upgrade-tls", testUpgradeWithTLS)
	inNamespace("upgrade-subchart", testUpgradeAsSubchart)
	inNamespace("mode-switch", testModeSwitch)
	inNamespace("other-namespace", testOtherNamespace)
	inNamespace("tls", testTLSClients)
	inNamespace("subchart", testSubchart)
}
