package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// One statement does one thing. Tests, their support in internal/test and generated files are exempt.
func TestStatements(t *testing.T) {
	checked := 0
	err := filepath.WalkDir(moduleRoot, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && isExemptDir(path):
			return filepath.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			checked++
			for _, finding := range checkStatements(t, path) {
				t.Error(finding)
			}
		}
		return nil
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d files: %v", checked, err)
	}
}

func isExemptDir(path string) bool {
	return path == filepath.Join(moduleRoot, "internal/test") ||
		slices.Contains([]string{".git", "bin", "clients", "node_modules", "testdata"}, filepath.Base(path))
}

func TestStatementFixture(t *testing.T) {
	got := checkStatements(t, "testdata/statements/statements.go")
	want := expectedFindings(t, "testdata/statements")
	if !slices.Equal(got, want) {
		t.Errorf("got\n\t%s\nwant\n\t%s", strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
	}
}

func checkStatements(t *testing.T, path string) (findings []string) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	if ast.IsGenerated(file) {
		return nil
	}
	for n := range ast.Preorder(file) {
		if advice := unpackingAdvice(n); advice != "" {
			findings = append(findings, fmt.Sprintf("%s:%d: %s", path, fset.Position(n.Pos()).Line, advice))
		}
	}
	return findings
}

// unpackingAdvice says how to rewrite n, or returns "" if it is plain.
func unpackingAdvice(n ast.Node) string {
	switch n := n.(type) {
	case *ast.IfStmt:
		if !mayBeInHeader(n.Init) {
			return "move the side effect out of the if header"
		}
	case *ast.SwitchStmt:
		if !mayBeInHeader(n.Init) {
			return "move the side effect out of the switch header"
		}
	case *ast.AssignStmt:
		if len(n.Rhs) >= 3 {
			return "assign these values in separate statements"
		}
	case *ast.BinaryExpr:
		if n.Op == token.LOR && (isAnd(n.X) || isAnd(n.Y)) {
			return "parenthesize or name the && inside ||"
		}
	}
	return ""
}

// mayBeInHeader allows a declaration, and the assignment of an error or of one call's several results.
func mayBeInHeader(init ast.Stmt) bool {
	assign, ok := init.(*ast.AssignStmt)
	switch {
	case !ok:
		return init == nil
	case assign.Tok == token.DEFINE:
		return true
	case len(assign.Lhs) > 1:
		return len(assign.Rhs) == 1
	}
	target := types.ExprString(assign.Lhs[0])
	return strings.HasSuffix(strings.ToLower(target), "err")
}

func isAnd(e ast.Expr) bool {
	binary, ok := e.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}
