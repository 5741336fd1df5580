package envfile

import (
	"strings"
	"testing"
)

func TestSet(t *testing.T) {
	for text, want := range map[string]string{
		"A=1":                           "A=1\nB=new\n",
		"# B=0\nA=1\n":                  "# B=0\nA=1\nB=new\n",
		"B=1\n# comment\nA=1\n":         "B=new\n# comment\nA=1\n",
		"B=1\nB=2\n":                    "B=1\nB=new\n",
		"A=1\nexport B='x,\n y'\nC=2\n": "A=1\nB=new\nC=2\n",
	} {
		if got := Set(text, "B", "new"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzEnvFile(f *testing.F) {
	f.Add("export A='b\nc' # d\nHOLDFAST_E=\"f\"")
	f.Fuzz(func(t *testing.T, text string) {
		all, _ := Parse(text)
		for _, a := range all {
			if line := strings.Split(text, "\n")[a.Line-1]; a.Name == "" || !strings.Contains(line, a.Name) {
				t.Errorf("%q is not in line %d", a.Name, a.Line)
			}
		}
	})
}
