package config

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
	"testing"

	"holdfast/internal/test/testenv"
)

const (
	pageFile    = "../../docs/reference/configuration.md"
	tableMarker = `<!-- "make generate" writes the rest of this page from internal/config/config.go. -->`
)

// TestConfigurationPage checks that docs/reference/configuration.md matches Config. With -rewrite it
// regenerates the page.
func TestConfigurationPage(t *testing.T) {
	testenv.Golden(t, pageFile, renderConfigurationPage(t))
}

func renderConfigurationPage(t *testing.T) string {
	comments := fieldComments(t)
	var page strings.Builder
	old, err := os.ReadFile(pageFile)
	if err != nil {
		t.Fatal(err)
	}
	intro, _, _ := strings.Cut(string(old), tableMarker)
	page.WriteString(intro + tableMarker + "\n\n| Variable | Default | Allowed | Meaning |\n|---|---|---|---|\n")
	for _, st := range loadEnv(t).settings {
		desc := st.field.Tag.Get("desc")
		meaning := strings.TrimSpace(desc + ". " + comments[st.field.Name])
		if desc == "" {
			t.Errorf("%s has no desc tag", st.field.Name)
		}
		name := "`" + st.name + "`"
		if st.field.Tag.Get("file") != "" {
			name += " or `…_FILE`"
		}
		def := "–"
		if d := st.field.Tag.Get("default"); d != "" {
			def = "`" + d + "`"
		}
		fmt.Fprintf(&page, "| %s | %s | %s | %s |\n", name, def, st.allowedValues(), meaning)
	}
	return page.String()
}

// fieldComments returns the doc comment of each field of Config, as one line.
func fieldComments(t *testing.T) map[string]string {
	file, err := parser.ParseFile(token.NewFileSet(), "config.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	comments := map[string]string{}
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.TypeSpec)
		if !ok || spec.Name.Name != "Config" {
			return true
		}
		for _, field := range spec.Type.(*ast.StructType).Fields.List {
			comments[field.Names[0].Name] = strings.Join(strings.Fields(field.Doc.Text()), " ")
		}
		return false
	})
	return comments
}
