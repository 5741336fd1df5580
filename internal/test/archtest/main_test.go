package archtest

import (
	"go/build"
	"log"
	"os/exec"
	"strings"
	"testing"
)

// A binary built with -trimpath does not know GOROOT, which go/importer needs to find the standard
// library.
func TestMain(m *testing.M) {
	if build.Default.GOROOT == "" {
		dir, err := exec.Command("go", "env", "GOROOT").Output()
		if err != nil {
			log.Fatal("go env GOROOT: ", err)
		}
		build.Default.GOROOT = strings.TrimSpace(string(dir))
	}
	m.Run()
}
