package archtest

import (
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// groupImports has the rule of each folder of internal, and of the programs around them: the other groups that its packages
// may import outside their tests. It limits what allowedImports may permit to a single package.
var groupImports = map[string][]string{
	// What both sides use imports no other group.
	"base": {},
	"wire": {},
	"auth": {"base"},

	// The server never imports clientside or client. The core knows nothing of the node, and neither port knows the other.
	"locks":      {},
	"replica":    {"base"},
	"storage":    {"replica"},
	"quorum":     {"replica", "storage"},
	"node":       {"base", "auth", "locks", "replica", "quorum"},
	"native":     {"base", "auth", "wire", "locks", "node"},
	"web":        {"base", "auth", "wire", "locks", "node"},
	"daemon":     {"base", "auth", "wire", "locks", "replica", "storage", "quorum", "node", "native", "web"},
	"cmd/server": {"base", "node", "daemon"},

	// The clients import nothing of the server.
	"clientside":   {"base"},
	"client":       {"base", "wire", "clientside"},
	"cmd/holdfast": {"base", "auth", "wire", "clientside", "client"},
	"examples":     {"client"},
}

// testGroup has the packages that serve tests, wherever they are. They may import every group, and no other group imports them.
const testGroup = "test"

func groupOf(pkg string) string {
	parts := strings.Split(strings.TrimPrefix(pkg, "internal/"), "/")
	switch {
	case slices.ContainsFunc(parts, func(part string) bool { return strings.HasSuffix(part, "test") }):
		return testGroup
	case parts[0] == "cmd":
		return path.Join(parts[:2]...)
	}
	return parts[0]
}

// checkGroups returns one finding for each permission that breaks the rule of a group.
func checkGroups(permissions map[string][]string) (findings []string) {
	for _, pkg := range slices.Sorted(maps.Keys(permissions)) {
		group := groupOf(pkg)
		if group == testGroup {
			continue
		}
		permitted, known := groupImports[group]
		if !known {
			findings = append(findings, pkg+" is in no group")
		}
		for _, imported := range permissions[pkg] {
			if of := groupOf(imported); of != group && !slices.Contains(permitted, of) {
				findings = append(findings, pkg+" may not import "+imported+": "+group+" never imports "+of)
			}
		}
	}
	return findings
}

func TestGroups(t *testing.T) {
	for _, finding := range checkGroups(allowedImports) {
		t.Error(finding)
	}
}

func TestGroupsFixture(t *testing.T) {
	got := checkGroups(map[string][]string{
		"cmd/holdfast/internal/cli": {"internal/clientside/connenv", "cmd/server"},
		"internal/base/parse":       {"internal/base/escape", "internal/locks"},
		"internal/daemon/config":    {"internal/node/history", "internal/clientside/connenv", "internal/web/webtest"},
		"internal/stray":            {},
		"internal/web/browsertest":  {"internal/test/harness", "client"},
	})
	want := []string{
		"cmd/holdfast/internal/cli may not import cmd/server: cmd/holdfast never imports cmd/server",
		"internal/base/parse may not import internal/locks: base never imports locks",
		"internal/daemon/config may not import internal/clientside/connenv: daemon never imports clientside",
		"internal/daemon/config may not import internal/web/webtest: daemon never imports test",
		"internal/stray is in no group",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n\t%s\nwant\n\t%s", strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
	}
}

// The table in architecture.md has a row for each folder of internal, which names its packages.
func TestArchitecturePageMirrorsTheFolders(t *testing.T) {
	page := readText(t, moduleRoot+"/docs/internals/architecture.md")
	groups, err := os.ReadDir(moduleRoot + "/internal")
	if err != nil {
		t.Fatal(err)
	}
	files, err := goFiles(moduleRoot + "/internal")
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range groups {
		_, row, _ := strings.Cut(page, "\n| `internal/"+group.Name()+"` |")
		row, _, _ = strings.Cut(row, "\n")
		for _, file := range files {
			parts := strings.Split(file, "/")
			if parts[0] == group.Name() && (row == "" || (len(parts) > 2 && groupOf(path.Dir(file)) != testGroup && !strings.Contains(row, "`"+parts[1]+"`"))) {
				t.Errorf("the table lacks internal/%s", path.Dir(file))
				break
			}
		}
	}
}
