//go:build linux || darwin

package child

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestMembersFollowTheProcessList(t *testing.T) {
	process := func(pid, parent int, started int64) listedProcess {
		return listedProcess{processID{pid, started}, parent}
	}
	var listed []listedProcess
	list := func() ([]listedProcess, error) {
		if listed == nil {
			return nil, errors.New("no memory")
		}
		return listed, nil
	}
	m := newMembers("JOB=1", list, func(pid int, entry string) bool { return pid == 30 && entry == "JOB=1" })
	m.addRoots([]listedProcess{process(10, 2, 1)})
	for _, step := range []struct {
		name   string
		listed []listedProcess
		want   []int
	}{
		{"descendants, but no sibling", []listedProcess{process(12, 11, 1), process(11, 10, 1), process(10, 2, 1), process(20, 2, 1)}, []int{10, 11, 12}},
		{"a known orphan, but no other", []listedProcess{process(12, 1, 1), process(20, 1, 1)}, []int{12}},
		{"a failed listing", nil, []int{12}},
		{"a reused PID", []listedProcess{process(12, 1, 2), process(13, 12, 2)}, nil},
		{"an orphan with the marker", []listedProcess{process(30, 1, 3), process(31, 30, 3)}, []int{30, 31}},
	} {
		listed = step.listed
		m.update()
		empty := m.confirmEmpty()
		if got := slices.Sorted(maps.Keys(m.byPID)); !slices.Equal(got, step.want) || empty != (step.want == nil) {
			t.Errorf("%s: %v, empty: %t; want %v", step.name, got, empty, step.want)
		}
	}
}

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

// The first search misses a process that forks and exits. Its child has the PID of a process from before the job.
func TestEmptySetIsSearchedTwice(t *testing.T) {
	listings := [][]listedProcess{{{processID{30, 1}, 1}}, {}, {{processID{30, 2}, 1}}}
	m := newMembers("JOB=1", func() ([]listedProcess, error) {
		next := listings[0]
		listings = listings[1:]
		return next, nil
	}, func(int, string) bool { return true })
	if m.confirmEmpty() {
		t.Error("the job counts as gone")
	}
}

// Under one name, the marker of a nested run would replace the outer one.
func TestMarkersHaveDifferentNames(t *testing.T) {
	name, _, _ := strings.Cut(newMarker(), "=")
	if other := newMarker(); strings.HasPrefix(other, name+"=") {
		t.Errorf("%s has the name of another marker", other)
	}
}
