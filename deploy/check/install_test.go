package check

import (
	"os"
	"runtime"
	"testing"
)

// TestInstall builds a release from a copy of the work tree, then installs it offline in each way
// that docs/running/install.md describes, and follows docs/running/production.md with it.
func TestInstall(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("the namespaces need root")
	}
	repo := t.TempDir()
	exports := "export REPO='" + repo + "' REPOSITORY=git.invalid/holdfast.git VERSION=v0.9.9\n"
	runShell(t, repoRoot, exports+`git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$REPO"`)
	runShell(t, repo, exports+`
		tools/version.sh "${VERSION#v}"
		git init -q
		git config user.name test
		git config user.email test@git.invalid
		git add .
		git commit -qm source
		go mod download
		SBOM=0 SYSTEMS=linux/`+runtime.GOARCH+` make release
		test -s bin/release/*.rpm
		tar -tzf "bin/release/holdfast-maven_$VERSION.tar.gz" "holdfast-maven/holdfast/holdfast/${VERSION#v}/holdfast-${VERSION#v}.jar"`)
	if state := runShell(t, repo, `git status --porcelain; git log --format=%s`); state != "source" {
		t.Errorf("the release changed the work tree or the branch:\n%s", state)
	}
	for _, name := range []string{"archive", "deb", "systemd", "source", "go", "python", "javascript"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runShell(t, t.TempDir(), exports+`unshare --net --mount --pid --fork --kill-child --mount-proc "$REPO/deploy/check/testdata/install/run.sh" `+name)
		})
	}
	t.Run("walkthrough", func(t *testing.T) {
		t.Parallel()
		testWalkthrough(t, exports)
	})
}
