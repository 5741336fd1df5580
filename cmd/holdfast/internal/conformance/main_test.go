//go:build faults

package conformance

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"holdfast/cmd/holdfast/internal/conformance/driver"
)

// asDriver, with the name of a fault, makes the test program a driver that has it.
const asDriver = "-as-driver"

// goDriver is the driver of package client, built once for all tests.
var goDriver string

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == asDriver {
		os.Exit(faultyDriver(os.Args[2]))
	}
	flag.Parse()
	os.Setenv("GORACE", "atexit_sleep_ms=0") // for the drivers, which are many and end often
	dir, err := os.MkdirTemp("", "holdfast-test")
	if err == nil {
		goDriver = filepath.Join(dir, "godriver")
		var out []byte
		out, err = exec.Command("go", "build", "-buildvcs=false", "-o", goDriver, "./testdata/godriver").CombinedOutput()
		os.Stderr.Write(out)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		os.RemoveAll(dir)
		os.Exit(code)
	}))
}

// faultyDriver is package client with a fault, and returns the exit code.
func faultyDriver(name string) int {
	f, known := faults[name]
	if !known {
		fmt.Fprintf(os.Stderr, "no fault is called %q\n", name)
		return 1
	}
	s := newSaboteur(&f, os.Stdout)
	go s.readCommands(os.Stdin)
	if err := driver.Serve(s.commands, s, s.options()...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return f.exitCode
}
