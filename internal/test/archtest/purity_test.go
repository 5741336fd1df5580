package archtest

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// corePackages are pure: they compute outputs from state, time and input. A run can be replayed
// from its inputs only if they do no I/O and use no clock, goroutine or unseeded randomness.
var corePackages = []string{"wire", "internal/locks", "internal/replica", "internal/quorum", "internal/base/membership", "client/internal/hold", "cmd/holdfast/internal/supervise", "cmd/holdfast/internal/rollout"}

// allowedLibraries are what the core may import besides the standard library. The Raft library is
// deterministic too, provided that RawNode is used and only leaders are ticked; the Raft simulation
// checks that a seed replays identically.
var allowedLibraries = []string{"go.etcd.io/raft/v3", "go.etcd.io/raft/v3/raftpb", "go.etcd.io/raft/v3/tracker", "google.golang.org/protobuf/proto"}

// forbiddenImports lists the packages, including their subpackages, that a core package must not
// import.
var forbiddenImports = []string{
	"net", "os", "syscall", // I/O
	"sync", "context", "testing", // concurrency
	"log",                         // the core returns events, and its callers log them
	"crypto/rand", "hash/maphash", // randomness that a seed cannot reproduce
	"runtime/debug",
}

// clockFuncs lists the functions of package time that read or wait for a clock.
var clockFuncs = []string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Sleep", "Tick"}

// seededRandFuncs lists the functions of math/rand and math/rand/v2 that take a seed or source. All
// others use the unseeded global source.
var seededRandFuncs = []string{"New", "NewPCG", "NewChaCha8", "NewSource", "NewZipf"}

func TestPurity(t *testing.T) {
	for _, pkg := range corePackages {
		dir := filepath.Join(moduleRoot, pkg)
		if names, _ := filepath.Glob(filepath.Join(dir, "*.go")); len(names) == 0 {
			continue // no Go files to check
		}
		for _, finding := range checkPurity(t, dir) {
			t.Error(finding)
		}
	}
}

// Each purity rule detects a violation. A fixture marks every expected finding with a "want:"
// comment on its line.
func TestPurityFixtures(t *testing.T) {
	harness.Slow(t)
	fixtures, err := filepath.Glob("testdata/purity/*")
	if err != nil || len(fixtures) == 0 {
		t.Fatalf("fixtures %v: %v", fixtures, err)
	}
	for _, dir := range fixtures {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			got, want := checkPurity(t, dir), expectedFindings(t, dir)
			if !slices.Equal(got, want) {
				t.Errorf("got\n\t%s\nwant\n\t%s", strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
			}
		})
	}
}

// expectedFindings returns the "// want: …" comments of a fixture, formatted as findings.
func expectedFindings(t *testing.T, dir string) []string {
	t.Helper()
	var want []string
	names, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for i, line := range strings.Split(string(text), "\n") {
			if _, what, ok := strings.Cut(line, "// want: "); ok {
				want = append(want, fmt.Sprintf("%s:%d: %s", name, i+1, what))
			}
		}
	}
	return want
}

// purityScan collects the purity violations of one package.
type purityScan struct {
	fset        *token.FileSet
	info        *types.Info
	sortedCalls map[ast.Expr]bool // calls whose result goes directly into slices.Sorted
	findings    []string
}

// checkPurity returns the purity violations in dir, in file and line order. Test files are exempt.
func checkPurity(t *testing.T, dir string) []string {
	t.Helper()
	s := &purityScan{
		fset:        token.NewFileSet(),
		info:        &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}},
		sortedCalls: map[ast.Expr]bool{},
	}
	var files []*ast.File
	names, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(s.fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	conf := types.Config{Importer: importer.ForCompiler(s.fset, "gc", exportData)}
	if _, err := conf.Check(dir, s.fset, files, s.info); err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		ast.Inspect(file, s.visit)
	}
	return s.findings
}

// exportData opens the compiler's export data for a package of any module.
func exportData(path string) (io.ReadCloser, error) {
	file, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
	if err != nil {
		return nil, err
	}
	return os.Open(strings.TrimSpace(string(file)))
}

func (s *purityScan) report(n ast.Node, format string, args ...any) {
	at := s.fset.Position(n.Pos())
	s.findings = append(s.findings, fmt.Sprintf("%s:%d: %s", at.Filename, at.Line, fmt.Sprintf(format, args...)))
}

func (s *purityScan) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.ImportSpec:
		s.visitImport(n)
	case *ast.GoStmt:
		s.report(n, "starts a goroutine")
	case *ast.SelectStmt:
		s.report(n, "select")
	case *ast.SendStmt:
		s.report(n, "sends on a channel")
	case *ast.ChanType:
		s.report(n, "channel type")
	case *ast.RangeStmt:
		s.visitRange(n)
	case *ast.CallExpr:
		s.visitCall(n)
	case *ast.SelectorExpr:
		s.visitSelector(n)
	}
	return true
}

func (s *purityScan) visitImport(n *ast.ImportSpec) {
	imported := strings.Trim(n.Path.Value, `"`)
	first, _, _ := strings.Cut(imported, "/")
	if strings.Contains(first, ".") && !slices.Contains(allowedLibraries, imported) {
		s.report(n, "imports %s: the core needs only the standard library", imported)
	}
	for _, p := range forbiddenImports {
		if imported == p || strings.HasPrefix(imported, p+"/") {
			s.report(n, "imports %s", imported)
		}
	}
}

// visitRange rejects ranging over a map, whose order is random.
func (s *purityScan) visitRange(n *ast.RangeStmt) {
	if _, ok := s.info.Types[n.X].Type.Underlying().(*types.Map); ok {
		s.report(n, "ranges over a map")
	}
}

// visitCall allows slices.Sorted(maps.Keys(m)), which is the deterministic way to iterate over a
// map.
func (s *purityScan) visitCall(n *ast.CallExpr) {
	if pkg, name := s.resolveFunc(n.Fun); pkg == "slices" && strings.HasPrefix(name, "Sorted") {
		for _, arg := range n.Args {
			if call, ok := arg.(*ast.CallExpr); ok {
				s.sortedCalls[call.Fun] = true
			}
		}
	}
}

func (s *purityScan) visitSelector(n *ast.SelectorExpr) {
	pkg, name := s.resolveFunc(n)
	switch {
	case pkg == "time" && slices.Contains(clockFuncs, name):
		s.report(n, "reads the clock: time.%s", name)
	case strings.HasPrefix(pkg, "math/rand") && !slices.Contains(seededRandFuncs, name):
		s.report(n, "unseeded randomness: %s.%s", pkg, name)
	case pkg == "maps" && slices.Contains([]string{"All", "Keys", "Values"}, name) && !s.sortedCalls[n]:
		s.report(n, "ranges over a map: maps.%s", name)
	}
}

// resolveFunc returns the package path and name of a package-level function, whatever name the
// package was imported under.
func (s *purityScan) resolveFunc(fun ast.Expr) (pkg, name string) {
	sel, ok := fun.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	f, ok := s.info.Uses[sel.Sel].(*types.Func)
	if !ok || f.Pkg() == nil || f.Signature().Recv() != nil {
		return "", ""
	}
	return f.Pkg().Path(), f.Name()
}
