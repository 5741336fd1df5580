package e2e

import (
	"archive/zip"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

const reportPeriod = 2 * time.Second

// Build the Spring Boot example outside the checkout, against the released Maven repository. Its
// job runs once in each period on two instances, and goes on when one is killed.
func TestJavaRelease(t *testing.T) {
	t.Parallel()
	harness.Need(t, "java", "javac", "mvn")
	dir := t.TempDir()
	runJavaTool(t, repoRoot, "bash", "tools/maven.sh", filepath.Join(dir, "maven.tar.gz"))
	runJavaTool(t, dir, "tar", "xzf", "maven.tar.gz")
	repository := filepath.Join(dir, "holdfast-maven")
	checkMavenRepository(t, repository)
	jar := buildJavaExample(t, repository)

	server := harness.StartServer(t, harness.Holdfastd)
	instances := map[string]*harness.Process{}
	for _, name := range []string{"a", "b"} {
		cmd := exec.Command("java", append(strings.Fields(harness.LightJVM), "-Xmx128m", "-jar", jar,
			"--report.instance="+name, "--report.period-ms="+strconv.FormatInt(reportPeriod.Milliseconds(), 10))...)
		cmd.Env = []string{"HOLDFAST_ADDRS=" + server.NativeAddr}
		instances[name] = harness.Start(t, cmd)
		defer instances[name].Kill()
	}
	awaitExample(t, "both instances to start", func() bool {
		return strings.Contains(instances["a"].Log.Text(), "Started ReportApplication") &&
			strings.Contains(instances["b"].Log.Text(), "Started ReportApplication")
	})

	// An instance's first run prints late in its period, because it has to connect.
	warm := time.Now().Add(reportPeriod)
	awaitExample(t, "four runs", func() bool { return len(reportRuns(instances, warm)) >= 4 })
	time.Sleep(reportPeriod / 4) // an instance that dies during the job keeps the lock for a minute
	runs := reportRuns(instances, warm)
	instances[runs[len(runs)-1].instance].Kill()
	killed := time.Now()
	awaitExample(t, "two runs after the kill", func() bool { return len(reportRuns(instances, killed)) >= 2 })

	// Without the lock, two instances would run at most half a period apart.
	runs = reportRuns(instances, warm)
	for i := 1; i < len(runs); i++ {
		if gap := runs[i].at.Sub(runs[i-1].at); gap <= reportPeriod/2 {
			t.Errorf("the job ran on %s, and %v later on %s", runs[i-1].instance, gap, runs[i].instance)
		}
	}
}

// checkMavenRepository checks that the repository has the jars and POMs of a release, and no others.
func checkMavenRepository(t *testing.T, repository string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repoRoot, "VERSION"))
	if err != nil {
		t.Fatal(err)
	}
	version := strings.TrimSpace(string(text))
	path := func(artifact, suffix string) string {
		return "holdfast/" + artifact + "/" + version + "/" + artifact + "-" + version + suffix
	}
	want := []string{path("holdfast-parent", ".pom")}
	for _, module := range javaModules {
		want = append(want, path(module, ".pom"), path(module, ".jar"), path(module, "-sources.jar"), path(module, "-javadoc.jar"))
		name := "Automatic-Module-Name: " + strings.ReplaceAll(module, "-", ".") + "\r\n"
		if manifest := readJarFile(t, filepath.Join(repository, path(module, ".jar")), "META-INF/MANIFEST.MF"); !strings.Contains(manifest, name) {
			t.Errorf("%s lacks %q:\n%s", module, name, manifest)
		}
		readJarFile(t, filepath.Join(repository, path(module, ".jar")), "META-INF/LICENSE")
	}
	got, err := fs.Glob(os.DirFS(repository), "*/*/*/*")
	if err != nil {
		t.Fatal(err)
	}
	got = slices.DeleteFunc(got, func(file string) bool { return strings.HasSuffix(file, ".sha1") })
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("the repository has\n%q\nwant\n%q", got, want)
	}
}

func readJarFile(t *testing.T, jar, name string) string {
	t.Helper()
	archive, err := zip.OpenReader(jar)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	text, err := fs.ReadFile(archive, name)
	if err != nil {
		t.Fatalf("%s: %v", jar, err)
	}
	return string(text)
}

// buildJavaExample builds a copy of the example against repository, and returns its jar.
func buildJavaExample(t *testing.T, repository string) string {
	t.Helper()
	dir := t.TempDir()
	runJavaTool(t, filepath.Join(repoRoot, "clients/java/example"), "cp", "-r", "pom.xml", "src", dir)
	pom, err := os.ReadFile(filepath.Join(dir, "pom.xml"))
	if err != nil {
		t.Fatal(err)
	}
	declaration := "<repositories><repository><id>holdfast</id><url>file://" + repository +
		"</url><releases><checksumPolicy>fail</checksumPolicy></releases></repository></repositories></project>"
	if err := os.WriteFile(filepath.Join(dir, "pom.xml"), []byte(strings.Replace(string(pom), "</project>", declaration, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	runMaven(t, dir, "package", "-Dmaven.repo.local="+localRepositoryWithoutHoldfast(t))
	return filepath.Join(dir, "target/report.jar")
}

// localRepositoryWithoutHoldfast returns a local Maven repository that shares the user's downloads,
// except for the group holdfast. So the build neither finds an installed client nor leaves one.
func localRepositoryWithoutHoldfast(t *testing.T) string {
	t.Helper()
	home, err := os.UserHomeDir()
	if err != nil {
		t.Fatal(err)
	}
	shared, local := filepath.Join(home, ".m2/repository"), t.TempDir()
	groups, err := os.ReadDir(shared)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	for _, group := range groups {
		if group.Name() == "holdfast" {
			continue
		}
		if err := os.Symlink(filepath.Join(shared, group.Name()), filepath.Join(local, group.Name())); err != nil {
			t.Fatal(err)
		}
	}
	return local
}

type reportRun struct {
	instance string
	at       time.Time
}

var reportPattern = regexp.MustCompile(`report ran on (\S+) at (\d+)`)

// reportRuns returns the runs that the instances have printed since a time, oldest first.
func reportRuns(instances map[string]*harness.Process, since time.Time) (runs []reportRun) {
	for _, p := range instances {
		for _, match := range reportPattern.FindAllStringSubmatch(p.Log.Text(), -1) {
			millis, _ := strconv.ParseInt(match[2], 10, 64)
			if at := time.UnixMilli(millis); at.After(since) {
				runs = append(runs, reportRun{match[1], at})
			}
		}
	}
	slices.SortFunc(runs, func(a, b reportRun) int { return a.at.Compare(b.at) })
	return runs
}

// awaitExample is like harness.Poll, but allows for Spring's start on a busy machine.
func awaitExample(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
