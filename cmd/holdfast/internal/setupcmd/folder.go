package setupcmd

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

const (
	public  fs.FileMode = 0o644
	private fs.FileMode = 0o600
	folder              = fs.ModeDir | 0o700
)

// file is a file or a folder to create. Its path is relative to the cluster's folder.
type file struct {
	path, content string
	mode          fs.FileMode
}

// createFolder writes files into dir, which must be empty or not exist. It overwrites nothing, and
// after a failure removes what it has created.
func createFolder(dir string, files []file) error {
	entries, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		files = slices.Insert(files, 0, file{path: ".", mode: folder})
	case err != nil:
		return err
	case len(entries) > 0:
		return fmt.Errorf("%s is not empty; name a new folder, or change a cluster's with --add, --remove or --renew", dir)
	}
	if err := createAll(dir, files); err != nil {
		return err
	}
	if err := os.Chmod(dir, folder.Perm()); err != nil {
		removeAll(dir, files)
		return err
	}
	return nil
}

// createAll creates all of files, or none.
func createAll(dir string, files []file) error {
	for i, f := range files {
		if err := f.create(dir); err != nil {
			removeAll(dir, files[:i])
			return err
		}
	}
	return nil
}

// replaceAll replaces files that exist, once the new content of all has been written.
func replaceAll(dir string, files []file) error {
	drafts := slices.Clone(files)
	for i := range drafts {
		drafts[i].path += ".new-" + rand.Text()
	}
	if err := createAll(dir, drafts); err != nil {
		return err
	}
	defer removeAll(dir, drafts)
	for i, f := range files {
		if err := os.Rename(filepath.Join(dir, drafts[i].path), filepath.Join(dir, f.path)); err != nil {
			return err
		}
	}
	return nil
}

func removeAll(dir string, files []file) {
	for _, f := range slices.Backward(files) {
		_ = os.Remove(filepath.Join(dir, f.path)) // the caller reports the error that led here
	}
}

// create fails if the file exists, and leaves no incomplete file.
func (f file) create(dir string) error {
	path := filepath.Join(dir, f.path)
	if f.mode.IsDir() {
		return os.Mkdir(path, f.mode.Perm())
	}
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.mode)
	if err != nil {
		return err
	}
	_, err = out.WriteString(f.content)
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		_ = os.Remove(path) // err is the one to report
		return err
	}
	return nil
}
