package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

var (
	walkthroughRowPattern = regexp.MustCompile("(?m)^\\|[ \\d]*\\| `(\\S+\\.go)` \\|([^|]+)\\|")
	methodNamePattern     = regexp.MustCompile("`(\\w+)\\.(\\w+)`")
	methodInFilePattern   = regexp.MustCompile("`(\\w+)\\.(\\w+)`\\s+in\\s+`(\\S+\\.go)`")
)

// Every method that docs/internals/architecture.md places in a file is declared in that file.
func TestArchitectureNamesExistingMethods(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(repoRoot, "docs/internals/architecture.md"))
	if err != nil {
		t.Fatal(err)
	}
	check := func(file, receiver, method string) {
		source, err := os.ReadFile(filepath.Join(repoRoot, file))
		if err != nil {
			t.Error(err)
		} else if !regexp.MustCompile(`(?m)^func \(\w+ \*?` + receiver + `\) ` + method + `\(`).Match(source) {
			t.Errorf("%s does not declare %s.%s", file, receiver, method)
		}
	}
	rows := walkthroughRowPattern.FindAllStringSubmatch(string(page), -1)
	mentions := methodInFilePattern.FindAllStringSubmatch(string(page), -1)
	if len(rows) == 0 || len(mentions) == 0 {
		t.Fatalf("found %d table rows and %d mentions in the text", len(rows), len(mentions))
	}
	for _, row := range rows {
		for _, m := range methodNamePattern.FindAllStringSubmatch(row[2], -1) {
			check(row[1], m[1], m[2])
		}
	}
	for _, m := range mentions {
		check(m[3], m[1], m[2])
	}
}
