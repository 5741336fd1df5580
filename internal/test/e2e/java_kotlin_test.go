//go:build kotlin

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// A Kotlin program calls tryWithLock and tryCallWithLock without type arguments. The compiler is
// large and slow, so only "make soak" runs this.
func TestJavaFromKotlin(t *testing.T) {
	t.Parallel()
	harness.Need(t, "mvn")
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/kotlin")); err != nil {
		t.Fatal(err)
	}
	runMaven(t, dir, "dependency:copy-dependencies", "-DoutputDirectory=lib", "-Dmdep.stripVersion")
	command := harness.JavaCommand(t, "MainKt")
	client := command[slices.Index(command, "-cp")+1]
	classPath := strings.Join([]string{client, "lib/kotlin-stdlib.jar", "."}, string(filepath.ListSeparator))

	compiler := append(strings.Fields(harness.LightJVM), "-cp", "lib/*", "org.jetbrains.kotlin.cli.jvm.K2JVMCompiler")
	runJavaTool(t, dir, "java", append(compiler, "-no-stdlib", "-no-reflect", "-jvm-target", "17", "-cp", classPath, "Main.kt")...)
	server := harness.StartServer(t, harness.Holdfastd)
	runJavaTool(t, dir, "java", "-cp", classPath, "MainKt", server.NativeAddr)
}
