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
	pageFile    = "../../../docs/reference/configuration.md"
	beginMarker = `<!-- "make generate" writes these tables from internal/daemon/config. -->`
	endMarker   = `<!-- End of generated tables. -->`
)

// TestConfigurationPage checks that docs/reference/configuration.md matches Config. With -rewrite it
// regenerates the page.
func TestConfigurationPage(t *testing.T) {
	testenv.Golden(t, pageFile, renderConfigurationPage(t))
}

func renderConfigurationPage(t *testing.T) string {
	old, err := os.ReadFile(pageFile)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(old), beginMarker)
	_, after, found := strings.Cut(rest, endMarker)
	if !found {
		t.Fatalf("%s lacks %s or %s", pageFile, beginMarker, endMarker)
	}
	return before + beginMarker + "\n" + renderGroups(t) + "\n" + endMarker + after
}

func renderGroups(t *testing.T) string {
	rows := settingRows(t)
	var tables strings.Builder
	for _, group := range settingGroups {
		fmt.Fprintf(&tables, "\n### %s\n\n| Variable | Default | Allowed | Meaning |\n|---|---|---|---|\n", group.heading)
		for suffix := range strings.FieldsSeq(group.names) {
			name := "HOLDFAST_" + suffix
			if rows[name] == "" {
				t.Errorf("settingGroups: %s is unknown or listed twice", name)
			}
			tables.WriteString(rows[name])
			delete(rows, name)
		}
	}
	for name := range rows {
		t.Errorf("add %s to settingGroups", name)
	}
	return tables.String()
}

// settingRows returns each setting's table row, by the name of its variable.
func settingRows(t *testing.T) map[string]string {
	comments := fieldComments(t)
	rows := map[string]string{}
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
		rows[st.name] = fmt.Sprintf("| %s | %s | %s | %s |\n", name, def, st.allowedValues(), meaning)
	}
	return rows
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
