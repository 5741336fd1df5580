package tokenmark

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func listFiles(t *testing.T, dir string) (names []string) {
	err := filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		names = append(names, path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// Check fails if and only if Open or Store does, gives the reason, and changes nothing.
func TestCheckPredictsOpenAndStore(t *testing.T) {
	withDir := func(name string) func(string) error {
		return func(data string) error { return os.MkdirAll(filepath.Join(data, name), 0o700) }
	}
	withMark := func(text []byte) func(string) error {
		return func(data string) error {
			return errors.Join(os.Mkdir(data, 0o700), os.WriteFile(filepath.Join(data, markFileName), text, 0o600))
		}
	}
	withFile := func(data string) error { return os.WriteFile(data, nil, 0o600) }
	nothing := func(string) error { return nil }
	for name, c := range map[string]struct {
		prepare     func(data string) error
		below, want string
	}{
		"a new directory":       {nothing, "", ""},
		"an empty one":          {withDir(""), "", ""},
		"one with a mark":       {withMark(encodeMark(8)), "", ""},
		"a damaged mark":        {withMark([]byte("x")), "", "token mark DATA/token-mark: is damaged"},
		"a missing parent":      {nothing, "/below", "cannot create DATA/below: stat DATA: no such file"},
		"a file":                {withFile, "", "DATA is not writable: not a directory"},
		"a broken link":         {func(data string) error { return os.Symlink("missing", data) }, "", "stat DATA: no such file"},
		"a directory as lock":   {withDir(lockFileName), "", "DATA/lock is not writable: is a directory"},
		"a directory as mark":   {withDir(markFileName), "", "DATA/token-mark is not writable: is a directory"},
		"one as temporary file": {withDir(tempFileName), "", "DATA/token-mark.new is not writable: is a directory"},
	} {
		parent := t.TempDir()
		data := filepath.Join(parent, "data")
		if err := c.prepare(data); err != nil {
			t.Fatal(err)
		}
		before := fmt.Sprint(listFiles(t, parent))
		err := Check(data + c.below)
		if (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(strings.ReplaceAll(err.Error(), data, "DATA"), c.want) {
			t.Errorf("%s: error %v; want %q", name, err, c.want)
		}
		if after := fmt.Sprint(listFiles(t, parent)); after != before {
			t.Errorf("%s: the files %s became %s", name, before, after)
		}
		d, _, err := Open(data + c.below)
		if err == nil {
			err = errors.Join(d.Store(16), d.Close())
		}
		if (err == nil) != (c.want == "") {
			t.Errorf("%s: Open and Store return %v", name, err)
		}
	}
}

func TestCheckPassesADirectoryInUse(t *testing.T) {
	d, _ := mustOpen(t, t.TempDir())
	if err := Check(d.path); err != nil {
		t.Error(err)
	}
}
