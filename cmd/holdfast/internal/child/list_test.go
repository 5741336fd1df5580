//go:build linux || darwin

package child

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestSystemListsThisProcess(t *testing.T) {
	all, err := listProcesses()
	if !slices.ContainsFunc(all, func(p listedProcess) bool { return p.pid == os.Getpid() && p.parent == os.Getppid() && p.started > 0 }) {
		t.Errorf("not among %d processes: %v", len(all), err)
	}
	if self, err := lookUpProcess(os.Getpid()); len(self) != 1 || !slices.Contains(all, self[0]) || self[0].pid != os.Getpid() {
		t.Errorf("the lookup finds %v: %v", self, err)
	}
	if siblings, err := listChildren(os.Getppid()); !slices.Contains(siblings, os.Getpid()) || slices.Contains(siblings, os.Getppid()) {
		t.Errorf("the parent's children are %v: %v", siblings, err)
	}
	entry := "PATH=" + os.Getenv("PATH")
	if !hasEnvEntry(os.Getpid(), entry) || hasEnvEntry(os.Getpid(), entry[1:]) || hasEnvEntry(os.Getpid(), entry[:len(entry)-1]) {
		t.Error("the environment is misread")
	}
}

// Under one name, the marker of a nested run would replace the outer one.
func TestMarkersHaveDifferentNames(t *testing.T) {
	name, _, _ := strings.Cut(newMarker(), "=")
	if other := newMarker(); strings.HasPrefix(other, name+"=") {
		t.Errorf("%s has the name of another marker", other)
	}
}
