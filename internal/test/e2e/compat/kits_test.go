//go:build linux

package compat

import (
	"path/filepath"
	"testing"

	"holdfast/internal/test/harness"
)

func (v version) hasKitPrograms() bool { return exists(filepath.Join("testdata", v.name, "kit.py")) }

// Tests that were written for a release's test kits and starter pass after an upgrade of the client, of
// the server, or of both. The gate mixes versions only for the last release that has such tests.
func TestKitsAndStarter(t *testing.T) {
	needClients(t)
	forReleasesWhere(t, version.hasKitPrograms, func(t *testing.T, released version) {
		dir := filepath.Join("testdata", released.name)
		pairs := [][2]version{{currentVersion, currentVersion}}
		if withKits := releasesWhere(version.hasKitPrograms); !harness.InGate() || released.name == withKits[len(withKits)-1].name {
			pairs = append(pairs, [2]version{currentVersion, released}, [2]version{released, currentVersion})
		}
		for _, pair := range pairs {
			kit, server := pair[0], pair[1]
			for language, command := range map[string]func(t *testing.T) []string{
				"python": func(t *testing.T) []string { return kit.pytestCommand(t, dir+"/kit.py") },
				"js":     func(*testing.T) []string { return kit.javascriptCommand(dir+"/kit.mjs", "") },
				"java":   func(t *testing.T) []string { return kit.javaCommand(t, released, "Kit", "") },
			} {
				t.Run(kit.name+" "+language+" kit/"+server.name+" server", func(t *testing.T) {
					args := append([]string{"env", "HOLDFASTD=" + server.serverPath(), "timeout", "300"}, command(t)...)
					if out, err := clientCommand(args).CombinedOutput(); err != nil {
						t.Errorf("%v\n%s", err, out)
					}
				})
			}
		}
	})
}

func (v version) pytestCommand(t *testing.T, file string) []string {
	return []string{"env", "PYTHONPATH=" + v.sourceDir + "/clients/python", "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1",
		harness.PinnedRuntime(t, "python-newest").Program(t, "python3"), "-B", "-m", "pytest", "-p", "pytest_holdfast", "-p", "no:cacheprovider", file}
}
