package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// A modular program takes a lock in an image that has only the client and java.base.
func testJlink(t *testing.T, repository string) {
	dir := t.TempDir()
	client := releasedJar(t, repository, "holdfast")
	classes, image := filepath.Join(dir, "classes"), filepath.Join(dir, "image")
	runJavaTool(t, "testdata/jlink", "javac", "--module-path", client, "-d", classes, "module-info.java", "app/Main.java")
	runJavaTool(t, dir, "jlink", "--module-path", client+":"+classes, "--add-modules", "app", "--output", image)
	java := filepath.Join(image, "bin/java")
	if modules := runJavaTool(t, dir, java, "--list-modules"); strings.Count(modules, "\n") != 3 {
		t.Errorf("the image has %q, want app, holdfast and java.base", modules)
	}
	server := harness.StartServer(t, harness.Holdfastd)
	if out := runJavaTool(t, dir, java, "--module", "app/app.Main", server.NativeAddr); !strings.Contains(out, "held: true") {
		t.Errorf("the program printed %q", out)
	}
}

// A program that requires only an adapter's module can use the client too.
func testAdapterModules(t *testing.T, repository string) {
	for _, adapter := range []string{"holdfast-junit", "holdfast-shedlock", "holdfast-spring-integration"} {
		out := runJavaTool(t, ".", "jar", "--describe-module", "--file", releasedJar(t, repository, adapter))
		if !strings.Contains(out, strings.ReplaceAll(adapter, "-", ".")+"@") || !strings.Contains(out, "requires holdfast transitive") {
			t.Errorf("the module of %s is\n%s", adapter, out)
		}
	}
}

func releasedJar(t *testing.T, repository, artifact string) string {
	t.Helper()
	jars, err := filepath.Glob(filepath.Join(repository, "holdfast", artifact, "*/*[0-9].jar"))
	if len(jars) != 1 {
		t.Fatalf("%s has the jars %q: %v", artifact, jars, err)
	}
	return jars[0]
}
