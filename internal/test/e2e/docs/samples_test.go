//go:build linux

package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// importsPattern matches the import declaration at the start of a Go sample.
var importsPattern = regexp.MustCompile(`^import (\((?s:.*?)\n\)|".*)\n`)

// sampleSupport declares what the samples leave to the reader's program.
const sampleSupport = `package samples

import (
	"context"

	"holdfast/client"
)

var (
	ctx         context.Context
	c           *client.Client
	err         error
	writeReport func(context.Context, uint64) error
	rebuild     func(context.Context, uint64) error
	schedule    func(context.Context, uint64) error
	syncOrders  func(context.Context, uint64) error
	connectTo   func(string)
	NewReport   func(*client.Client) interface{ Write(context.Context, func(int)) error }
)
`

// Every Go sample compiles with the imports that it shows.
func TestGoSamplesCompile(t *testing.T) {
	sources := []string{sampleSupport}
	for _, page := range testedPages(t) {
		for _, b := range codeBlocks(t, page) {
			if b.language == "go" {
				sources = append(sources, sampleSource(page, b))
			}
		}
	}
	if len(sources) == 1 {
		t.Fatal("no page has a Go sample")
	}
	dir := t.TempDir()
	build := exec.Command("go", "build")
	for i, source := range sources {
		file := filepath.Join(dir, fmt.Sprintf("sample%d.go", i))
		if err := os.WriteFile(file, []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
		build.Args = append(build.Args, file)
	}
	if out, err := build.CombinedOutput(); err != nil {
		t.Errorf("%v; add the import to the sample, or the reader's own name to sampleSupport:\n%s", err, out)
	}
}

// sampleSource turns a sample into a file whose compile errors name the page and the line.
// Statements are put into a function.
func sampleSource(page string, b codeBlock) string {
	imports := importsPattern.FindString(b.text)
	body := b.text[len(imports):]
	if !strings.HasPrefix(strings.TrimSpace(body), "func ") {
		body = "func _() error {" + body + "return err\n}\n"
	}
	return fmt.Sprintf("package samples\n//line %s:%d\n%s%s", filepath.Base(page), b.line+1, imports, body)
}
