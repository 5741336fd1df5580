package check

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// standInForGH keeps a release in the directory ./release, and marks it with the files ./draft and ./prerelease.
const standInForGH = `gh() {
	local files=() argument
	for argument; do
		case $argument in
		bin/*) files+=("$argument") ;;
		--prerelease=true) touch prerelease ;;
		esac
	done
	[[ $1 == release && $3 == v1.0.0-rc.1 ]] || return 2
	if [[ $2 == create ]]; then mkdir release && cp "${files[@]}" release; return; fi
	[[ -d release ]] || return 1
	case "$2 ${*:4}" in
	'view '*) ;;
	'download --pattern SHA256SUMS --output -') cat release/SHA256SUMS ;;
	'upload '*--clobber) cp "${files[@]}" release ;;
	'edit --draft=false'*) rm -f draft ;;
	*) return 2 ;;
	esac
}
export -f gh
`

// publishStep returns the script with which the release workflow attaches the files.
func publishStep(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repoRoot, ".github/workflows/release.yml"))
	if err != nil {
		t.Fatal(err)
	}
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	if err := yaml.Unmarshal(text, &workflow); err != nil {
		t.Fatal(err)
	}
	for _, step := range workflow.Jobs["publish"].Steps {
		if strings.Contains(step.Run, "gh release") {
			return step.Run
		}
	}
	t.Fatal("no step runs gh release")
	return ""
}

func TestWorkflowAttachesTheFiles(t *testing.T) {
	t.Parallel()
	const published = "exit 0, files: sums package prerelease"
	for _, test := range []struct{ name, before, want string }{
		{"pushed tag", "true", published},
		{"release made on the web page", "mkdir release", published},
		{"draft", "mkdir release; touch draft", published},
		{"interrupted upload", "mkdir release; echo sums >release/SHA256SUMS; echo pack >release/a.tgz", published},
		{"second build", "mkdir release; echo other >release/SHA256SUMS; echo other >release/a.tgz", "exit 1, files: other other"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			writeFile(t, dir+"/step.sh", publishStep(t))
			got := runShell(t, dir, standInForGH+test.before+`
				mkdir -p bin/release
				echo sums >bin/release/SHA256SUMS
				echo package >bin/release/a.tgz
				GITHUB_REF_NAME=v1.0.0-rc.1 PRERELEASE=true bash -e step.sh >&2 && code=0 || code=$?
				echo "exit $code, files:" $(cat release/SHA256SUMS release/a.tgz) $(ls draft prerelease)`)
			if got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
