//go:build kotlin

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/harness"
)

// A Kotlin program runs the README's samples, and calls tryWithLock and tryCallWithLock without type
// arguments. The compiler is large and slow, so only "make soak" runs this.
func TestJavaFromKotlin(t *testing.T) {
	t.Parallel()
	harness.Need(t, "mvn")
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/kotlin")); err != nil {
		t.Fatal(err)
	}
	writeKotlinSamples(t, dir)
	runMaven(t, dir, "validate", "dependency:copy-dependencies", "-DoutputDirectory=lib", "-Dmdep.stripVersion")
	command := harness.JavaCommand(t, "MainKt")
	client := command[slices.Index(command, "-cp")+1]
	classPath := strings.Join([]string{client, "lib/kotlin-stdlib.jar", "lib/kotlinx-coroutines-core-jvm.jar", "."}, string(filepath.ListSeparator))

	compiler := append(strings.Fields(harness.LightJVM), "-cp", "lib/*", "org.jetbrains.kotlin.cli.jvm.K2JVMCompiler")
	compiler = append(compiler, "-no-stdlib", "-no-reflect", "-jvm-target", "25", "-cp", classPath)
	runJavaTool(t, dir, "java", append(compiler, "Main.kt", "Samples.kt", "Blocking.kt", "Suspending.kt")...)
	server := harness.StartServer(t, harness.Holdfastd)
	runJavaTool(t, dir, "java", "-cp", classPath, "MainKt", server.NativeAddr)
}

// writeKotlinSamples writes the two samples of the README's section on Kotlin as source files.
func writeKotlinSamples(t *testing.T, dir string) {
	t.Helper()
	readme, err := os.ReadFile(filepath.Join(repoRoot, "clients/java/README.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(readme), "\n## Kotlin\n")
	samples := regexp.MustCompile("(?s)```kotlin\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(samples) != 2 {
		t.Fatalf("the README has %d samples in Kotlin, want 2", len(samples))
	}
	sources := map[string]string{
		"Blocking.kt":   "fun blockingSample(holdfast: holdfast.Holdfast): Long {\n" + samples[0][1] + "return token\n}\n",
		"Suspending.kt": samples[1][1],
	}
	for name, source := range sources {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(source), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
