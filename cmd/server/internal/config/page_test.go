package config

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
	"testing"

	"holdfast/cmd/server/internal/testenv"
)

const (
	pageFile    = "../../../../docs/configuration.md"
	tableMarker = `<!-- "make generate" writes the rest of this page from cmd/server/internal/config/config.go. -->`
)

// TestConfigurationPage holds docs/configuration.md to the struct; -rewrite writes it.
func TestConfigurationPage(t *testing.T) {
	testenv.Golden(t, pageFile, configurationPage(t))
}

func configurationPage(t *testing.T) string {
	comments := fieldComments(t)
	var page strings.Builder
	old, err := os.ReadFile(pageFile)
	if err != nil {
		t.Fatal(err)
	}
	intro, _, _ := strings.Cut(string(old), tableMarker)
	page.WriteString(intro + tableMarker + "\n\n| Variable | Default | Allowed | Meaning |\n|---|---|---|---|\n")
	for _, one := range load(t).all {
		desc := one.field.Tag.Get("desc")
		meaning := strings.TrimSpace(desc + ". " + comments[one.field.Name])
		if desc == "" {
			t.Errorf("%s has no desc tag", one.field.Name)
		}
		name := "`" + one.name + "`"
		if one.field.Tag.Get("file") != "" {
			name += " or `…_FILE`"
		}
		def := "–"
		if d := one.field.Tag.Get("default"); d != "" {
			def = "`" + d + "`"
		}
		fmt.Fprintf(&page, "| %s | %s | %s | %s |\n", name, def, one.allowed(), meaning)
	}
	return page.String()
}

// fieldComments returns the comment of each field of the struct config, as one line.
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
