package redislocks

import (
	"sync"
	"testing"

	"holdfast/internal/test/harness"
	"holdfast/internal/test/redislibs"
)

var (
	pythonLibraries = installation(redislibs.Python)
	nodeLibraries   = installation(redislibs.Node)
	jvmLibraries    = installation(redislibs.JVM)
)

// installation returns a function that gives the directory in which set is installed.
func installation(set redislibs.Set) func(*testing.T) string {
	once := sync.OnceValues(func() (string, error) { return set.Install("../../../..") })
	return func(t *testing.T) string {
		t.Helper()
		harness.Need(t, set.Tools...)
		dir, err := once()
		if err != nil {
			t.Fatalf("install the libraries for %s: %v", set.Tools[0], err)
		}
		return dir
	}
}
