package docs

import (
	"regexp"
	"strings"
	"testing"
)

// limitRowPattern matches the default and the setting in a row of the first table of limits.md.
var limitRowPattern = regexp.MustCompile("(?m)^\\|[^|]+\\| ([^|]+) \\| (`HOLDFAST_\\w+`) \\|$")

// The defaults in limits.md are those of configuration.md, which is generated from the settings.
func TestLimitsAreTheDefaults(t *testing.T) {
	settings := readFile(t, repoRoot+"/docs/reference/configuration.md")
	rows := limitRowPattern.FindAllStringSubmatch(readFile(t, repoRoot+"/docs/reference/limits.md"), -1)
	if len(rows) == 0 {
		t.Fatal("limits.md has no table of settings")
	}
	asSetting := strings.NewReplacer(" million", "000000", ",", "", " hours", "h")
	for _, row := range rows {
		if !strings.Contains(settings, "| "+row[2]+" | `"+asSetting.Replace(row[1])+"` |") {
			t.Errorf("%s is not the default of %s", row[1], row[2])
		}
	}
}
