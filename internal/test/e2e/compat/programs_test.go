//go:build linux

package compat

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// The programs run on this tree, and on its clients or its server together with the previous release's.
func TestPrograms(t *testing.T) {
	needClients(t)
	t.Parallel()
	found := findBreaks(t)
	for _, pair := range [][2]version{{currentVersion, currentVersion}, {previous, currentVersion}, {currentVersion, previous}} {
		clients, server := pair[0], pair[1]
		runParallel(t, clients.name+" clients/"+server.name+" server", func(t *testing.T) {
			n := newNode(t)
			n.start(server)
			n.awaitOK("/active")
			for _, program := range programs("[Mm]ain.*") {
				t.Run(program, func(t *testing.T) {
					if err := goCompileErrors[program]; err != nil && clients == currentVersion {
						found.report(t, program, err.Error())
						return
					}
					args := clients.programCommand(t, program, n.nativeAddr)
					if code := harness.Start(t, clientCommand(args)).Wait(); code != 0 {
						found.report(t, program, fmt.Sprintf("%v exited with %d", args, code))
					}
				})
			}
		})
	}
}

// programs returns the files in the releases' directories that match pattern, as in "95ec05d/main.go".
func programs(pattern string) []string {
	names, _ := fs.Glob(os.DirFS("testdata"), "*/"+pattern)
	return names
}

// goCompileErrors has the Go programs that do not compile against this tree.
var goCompileErrors = map[string]error{}

func buildGoPrograms() error {
	for _, program := range programs("main.go") {
		source, err := filepath.Abs("testdata/" + program)
		if err != nil {
			return err
		}
		if err := previous.buildAs(previous.goProgramPath(program), source); err != nil {
			return err
		}
		goCompileErrors[program] = currentVersion.buildAs(currentVersion.goProgramPath(program), source)
	}
	return nil
}

func (v version) goProgramPath(program string) string {
	return filepath.Join(v.binDir, path.Dir(program))
}

// programCommand returns the command that runs a program with v's clients.
func (v version) programCommand(t *testing.T, program, addrs string) []string {
	file := "testdata/" + program
	switch path.Ext(program) {
	case ".go":
		return []string{v.goProgramPath(program), addrs}
	case ".py":
		return v.pythonCommand(file, addrs)
	case ".mjs":
		return v.javascriptCommand(file, addrs)
	case ".sh":
		return []string{"sh", file, v.cliPath(), addrs}
	case ".java":
		return v.javaCommand(t, path.Dir(program), strings.TrimSuffix(path.Base(program), ".java"), addrs)
	}
	t.Fatalf("%s is in no known language", file)
	return nil
}
