package harness

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// JavaOverlayEnv names a file in the format of the go command's -overlay flag. JavaCommand applies
// it to the Java sources, so that a test can seed a fault in them.
const JavaOverlayEnv = "TEST_JAVA_OVERLAY"

// LightJVM holds the options for a short-lived JVM that shares the machine with other tests.
const LightJVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

// jspecifyStubs replace the client's only compile-time dependency, so that javac needs no Maven.
var jspecifyStubs = map[string]string{
	"Nullable.java": `package org.jspecify.annotations;
@java.lang.annotation.Target(java.lang.annotation.ElementType.TYPE_USE) public @interface Nullable {}`,
	"NullMarked.java": `package org.jspecify.annotations; public @interface NullMarked {}`,
}

var javacMu sync.Mutex

// JavaCommand compiles the Java client with the given source files, and returns the command that
// runs mainClass. The classes are cached by the content of the sources. It keeps the test out of
// "make test".
func JavaCommand(t testing.TB, mainClass string, files ...string) []string {
	t.Helper()
	Need(t, "java", "javac")
	sources, err := readJavaSources(files)
	if err != nil {
		t.Fatal(err)
	}
	classes, err := compileJava(sources)
	if err != nil {
		t.Fatal(err)
	}
	// With performance data on, JVMs that start together may print warnings on standard output.
	return slices.Concat([]string{"java"}, strings.Fields(LightJVM), []string{"-XX:-UsePerfData", "-Xmx64m", "-cp", classes, mainClass})
}

// readJavaSources returns the text of the client's sources and of files, by base name.
func readJavaSources(files []string) (map[string]string, error) {
	root, err := moduleRoot()
	if err != nil {
		return nil, err
	}
	client, err := filepath.Glob(filepath.Join(root, "clients/java/holdfast/src/main/java/holdfast/*.java"))
	if err != nil {
		return nil, err
	}
	var overlay struct{ Replace map[string]string }
	if file := os.Getenv(JavaOverlayEnv); file != "" {
		text, err := os.ReadFile(file)
		if err == nil {
			err = json.Unmarshal(text, &overlay)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", JavaOverlayEnv, err)
		}
	}
	sources := maps.Clone(jspecifyStubs)
	for _, file := range slices.Concat(client, files) {
		name := filepath.Base(file)
		if replacement, ok := overlay.Replace[file]; ok {
			file = replacement
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		sources[name] = string(text)
	}
	return sources, nil
}

// compileJava returns a directory with the classes of sources.
func compileJava(sources map[string]string) (string, error) {
	names := slices.Sorted(maps.Keys(sources))
	args := append([]string{"--release", "25", "-proc:none", "-XDstringConcat=inline", "-d", "classes"}, names...)
	for option := range strings.FieldsSeq(LightJVM) {
		args = append(args, "-J"+option)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	cache = filepath.Join(cache, "holdfast/java")
	classes := filepath.Join(cache, fmt.Sprintf("%.12x", sha256.Sum256(fmt.Appendf(nil, "%q %q", args, sources))))

	javacMu.Lock()
	defer javacMu.Unlock()
	if _, err := os.Stat(classes); err == nil {
		return classes, nil
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	work, err := os.MkdirTemp(cache, "build-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	for name, text := range sources {
		if err := os.WriteFile(filepath.Join(work, name), []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	javac := exec.Command("javac", args...)
	javac.Dir = work
	if out, err := javac.CombinedOutput(); err != nil {
		return "", fmt.Errorf("javac: %w\n%s", err, out)
	}
	if err := os.Rename(filepath.Join(work, "classes"), classes); err != nil {
		if _, missing := os.Stat(classes); missing != nil { // otherwise another process was faster
			return "", err
		}
	}
	return classes, nil
}
