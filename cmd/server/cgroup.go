package main

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// cgroupMemoryHigh returns the lowest memory.high of the process's cgroup and its ancestors, or 0.
// Above it the kernel throttles the process until it is of no use. root is the root directory.
func cgroupMemoryHigh(root fs.FS) (lowest uint64) {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // only Linux has it
	for line := range strings.Lines(string(groups)) {
		group, isV2 := strings.CutPrefix(strings.TrimSpace(line), "0::")
		if !isV2 {
			continue
		}
		for dir := path.Join("sys/fs/cgroup", group); dir != "."; dir = path.Dir(dir) {
			text, _ := fs.ReadFile(root, dir+"/memory.high")
			high, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64) // 0 for "max", and without the file
			lowest = lowerLimit(lowest, high)
		}
	}
	return lowest
}

// lowerLimit returns the lower of two limits, where 0 is none.
func lowerLimit[T int64 | uint64](a, b T) T {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
