package archtest

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// The public packages depend on no other module; fence, for example, must not pull in a database
// driver. Only rafttest, which runs Raft mode, needs the Raft library.
func TestPublicPackagesHaveNoDependencies(t *testing.T) {
	for _, pkg := range goList(t, "./client/...") {
		permitted := []string{modulePath}
		if pkg == modulePath+"/client/holdfasttest/rafttest" {
			permitted = append(permitted, "go.etcd.io/raft/v3", "google.golang.org/protobuf")
		}
		for _, needed := range goList(t, "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", pkg) {
			if !slices.Contains(permitted, needed) {
				t.Errorf("%s needs %s", pkg, needed)
			}
		}
	}
}

func goList(t *testing.T, args ...string) []string {
	list := exec.Command("go", append([]string{"list"}, args...)...)
	list.Dir = moduleRoot
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(out))
}

// Lua is for the CLI's Redis proxy only, and Redis clients are for tests in other modules.
func TestServerHasNoLuaOrRedis(t *testing.T) {
	for _, pkg := range goList(t, "-deps", "./cmd/server") {
		if strings.Contains(pkg, "lua") || strings.Contains(pkg, "redis") {
			t.Errorf("holdfastd needs %s", pkg)
		}
	}
}
