package tokenmark

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"holdfast/internal/test/harness"
)

// childDirEnv, if set, makes the test binary open that directory and exit, as the child process of
// TestSecondProcessCannotOpen.
const childDirEnv = "MARK_TEST_OPEN"

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDirEnv); dir != "" {
		_, _, err := Open(dir)
		if err != nil {
			os.Stdout.WriteString(err.Error())
		}
		return
	}
	goleak.VerifyTestMain(m)
}

func mustOpen(t *testing.T, dir string) (*Dir, uint64) {
	t.Helper()
	d, kept, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d, kept
}

func mustStore(t *testing.T, d *Dir, mark uint64) {
	t.Helper()
	if err := d.Store(mark); err != nil {
		t.Fatal(err)
	}
}

// markAfterReopen closes d and returns the mark that the next process would read.
func markAfterReopen(t *testing.T, d *Dir) uint64 {
	t.Helper()
	d.Close()
	next, kept, err := Open(d.path)
	if err != nil {
		t.Fatal(err)
	}
	next.Close()
	return kept
}

func TestMarkSurvivesReopen(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	d, kept := mustOpen(t, dir)
	if kept != 0 {
		t.Errorf("a new directory keeps %d, want 0", kept)
	}
	mustStore(t, d, 1<<52+8)
	if got := markAfterReopen(t, d); got != 1<<52+8 {
		t.Errorf("kept %d, want %d", got, uint64(1<<52+8))
	}
}

func TestMarkNeverDecreases(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	mustStore(t, d, 100)
	mustStore(t, d, 99)
	if got := markAfterReopen(t, d); got != 100 {
		t.Errorf("kept %d, want 100", got)
	}
}

func TestFileFormat(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	mustStore(t, d, 12345678)
	text, err := os.ReadFile(filepath.Join(d.path, "token-mark"))
	if err != nil {
		t.Fatal(err)
	}
	const want = `# Holdfast's token mark: every fencing token taken so far lies below it. Do not edit or delete.
version 1
mark 12345678
crc32 b40be589
`
	if string(text) != want {
		t.Errorf("got\n%s\nwant\n%s", text, want)
	}
}

func TestOpenDoesNotCreateParents(t *testing.T) {
	_, _, err := Open(filepath.Join(t.TempDir(), "missing", "data"))
	if !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v, want that the parent is missing", err)
	}
}

// Every truncation and every changed byte is an error, never a wrong mark or 0.
func TestEveryDamageIsDetected(t *testing.T) {
	whole := encodeMark(81_985_529_216)
	damaged := map[string][]byte{"extra": append(whole[:len(whole):len(whole)], '\n')}
	for i := range whole {
		damaged["cut at "+string(whole[:i])] = whole[:i]
		changed := []byte(string(whole))
		changed[i] ^= 1
		damaged["changed after "+string(whole[:i])] = changed
	}
	for name, text := range damaged {
		if mark, err := decodeMark(text); err == nil {
			t.Errorf("%s: read as %d", name, mark)
		}
	}
}

func TestDamageErrorMessages(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"empty":    {"", "is damaged or truncated (0 bytes)"},
		"cut":      {string(encodeMark(77))[:110], "is damaged or truncated (110 bytes)"},
		"edited":   {strings.Replace(string(encodeMark(77)), "mark 77", "mark 78", 1), "is damaged: checksum mismatch"},
		"newer":    {fileHeader + "version 2\nsomething else\n", "is of version 2, but this program supports version 1"},
		"stranger": {"hello\n", "is damaged or truncated (6 bytes)"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			file := filepath.Join(dir, "token-mark")
			if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
			_, _, err := Open(dir)
			if err == nil || !strings.Contains(err.Error(), "token mark "+file+": "+c.want) {
				t.Errorf("got %v, want %q of %s", err, c.want, file)
			}
			// A failed Open must not leave the directory locked.
			os.Remove(file)
			mustOpen(t, dir)
		})
	}
}

// openOnFullDisk simulates a full disk: it creates the file, but returns /dev/full, on which every
// write fails with ENOSPC.
func openOnFullDisk(path string) (*os.File, error) {
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return nil, err
	}
	return os.OpenFile("/dev/full", os.O_WRONLY, 0)
}

func TestFullDiskKeepsTheOldMark(t *testing.T) {
	harness.NeedLinux(t, "/dev/full")
	d, _ := mustOpen(t, t.TempDir())
	mustStore(t, d, 100)
	d.openFile = openOnFullDisk
	if err := d.Store(200); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want no space", err)
	}
	d.openFile = openForOverwrite
	if text, _ := os.ReadFile(filepath.Join(d.path, "token-mark")); string(text) != string(encodeMark(100)) {
		t.Errorf("the old mark became %q", text)
	}
	mustStore(t, d, 300)
	if got := markAfterReopen(t, d); got != 300 {
		t.Errorf("kept %d, want 300", got)
	}
}

// A mark that is already durable needs no write, so a full disk cannot refuse it.
func TestStoredMarkIsNotWrittenAgain(t *testing.T) {
	harness.NeedLinux(t, "/dev/full")
	d, _ := mustOpen(t, t.TempDir())
	mustStore(t, d, 100)
	d.openFile = openOnFullDisk
	mustStore(t, d, 100)
}

// A partial temporary file left by a crash is ignored, and later overwritten.
func TestCrashBeforeRename(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	mustStore(t, d, 100)
	if err := os.WriteFile(filepath.Join(d.path, tempFileName), []byte("half a ma"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := markAfterReopen(t, d); got != 100 {
		t.Errorf("kept %d, want 100", got)
	}
	d, _ = mustOpen(t, d.path)
	mustStore(t, d, 200)
	if got := markAfterReopen(t, d); got != 200 {
		t.Errorf("kept %d, want 200", got)
	}
}

func TestSecondProcessCannotOpen(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	second := func() string {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), childDirEnv+"="+d.path)
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	if got := second(); !strings.Contains(got, "data directory "+d.path+": "+ErrInUse.Error()+", PID ") {
		t.Errorf("a second process got %q, want that the directory is in use, and by whom", got)
	}
	d.Close()
	if got := second(); got != "" {
		t.Errorf("after the first has closed it, a second process got %q", got)
	}
}

func TestOpenTwiceInOneProcess(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	if _, _, err := Open(d.path); !errors.Is(err, ErrInUse) {
		t.Errorf("got %v, want %v", err, ErrInUse)
	}
}

func TestDirectoriesAreFsynced(t *testing.T) {
	defer func(real func(*os.File) error) { fsyncDir = real }(fsyncDir)
	parent := t.TempDir()
	path := filepath.Join(parent, "data")
	synced := map[string]uint64{} // the mark at the time of each directory's fsync
	fsyncDir = func(f *os.File) (err error) {
		synced[f.Name()], err = readMark(filepath.Join(path, markFileName))
		return err
	}
	d, _, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := d.Store(8); err != nil || !maps.Equal(synced, map[string]uint64{parent: 0, path: 8}) {
		t.Errorf("fsynced %v, error %v", synced, err)
	}
	fsyncDir = func(*os.File) error { return syscall.EIO }
	if err := d.Store(16); !errors.Is(err, syscall.EIO) {
		t.Errorf("with a failing fsync: %v", err)
	}
}
