package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	walkthroughRowPattern = regexp.MustCompile("(?m)^\\|[ \\d]*\\| `(\\S+\\.go)` \\|([^|]+)\\|")
	methodNamePattern     = regexp.MustCompile("`(\\w+)\\.(\\w+)`")
	methodInFilePattern   = regexp.MustCompile("`(\\w+)\\.(\\w+)`\\s+in\\s+`(\\S+\\.go)`")
	codeSpanPattern       = regexp.MustCompile("`([^`]+)`")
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

// Every file in the table of the clients' jobs exists in the directory that the page gives for its client.
func TestArchitectureNamesExistingClientFiles(t *testing.T) {
	dirs := map[string]string{}
	for _, row := range architectureTable(t, "## The clients")[1:] {
		dirs[row[0]] = strings.Trim(row[1], "`")
	}
	table := architectureTable(t, "### Which file does which job")
	clients := table[0][1:]
	for _, row := range table[1:] {
		if strings.HasPrefix(row[0], "**") { // the title of a group of rows
			continue
		}
		for i, client := range clients {
			checkFilesExist(t, dirs[client], row[1+i])
		}
	}
}

// architectureTable returns the cells of the first table below a heading of architecture.md,
// beginning with its header.
func architectureTable(t *testing.T, heading string) (rows [][]string) {
	t.Helper()
	_, section, _ := strings.Cut(readFile(t, repoRoot+"/docs/internals/architecture.md"), "\n"+heading+"\n")
	for line := range strings.Lines(section) {
		if !strings.HasPrefix(line, "|") && len(rows) > 0 {
			break
		}
		if !strings.HasPrefix(line, "| ") {
			continue
		}
		cells := strings.Split(strings.Trim(line, "|\n"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if len(rows) > 0 && len(cells) != len(rows[0]) {
			t.Fatalf("this row has %d cells instead of %d: %s", len(cells), len(rows[0]), line)
		}
		rows = append(rows, cells)
	}
	if len(rows) < 2 {
		t.Fatalf("found no table below %q", heading)
	}
	return rows
}

// checkFilesExist checks that a table's cell names at least one file, and that each is in dir.
func checkFilesExist(t *testing.T, dir, cell string) {
	t.Helper()
	files := codeSpanPattern.FindAllStringSubmatch(cell, -1)
	if len(files) == 0 {
		t.Errorf("the cell %q names no file of %s", cell, dir)
	}
	for _, m := range files {
		if _, err := os.Stat(filepath.Join(repoRoot, dir, m[1])); err != nil {
			t.Errorf("architecture.md names %s in %q: %v", m[1], dir, err)
		}
	}
}
