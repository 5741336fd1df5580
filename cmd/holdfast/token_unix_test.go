//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// A node reads the file as another user, often through its group.
func TestTokenRevokeKeepsModeOwnerAndLink(t *testing.T) {
	file, link := tempFileWith(t, tokenLines(2)), filepath.Join(t.TempDir(), "link")
	uid, gid := os.Getuid(), os.Getgid()
	if uid == 0 {
		uid, gid = 1234, 5678
	}
	if err := errors.Join(os.Chmod(file, 0o640), os.Chown(file, uid, gid), os.Symlink(file, link)); err != nil {
		t.Fatal(err)
	}
	before, _ := os.Stat(file)
	if o := runCLI(t.Context(), nil, "token", "team-1", "--revoke", "--file", link); o.code != 0 || mustReadFile(t, file) != tokenLines(1) {
		t.Fatalf("%+v", o)
	}
	after, _ := os.Stat(file)
	owner := after.Sys().(*syscall.Stat_t)
	if after.Mode() != 0o640 || int(owner.Uid) != uid || int(owner.Gid) != gid {
		t.Errorf("mode %v, owner %d:%d", after.Mode(), owner.Uid, owner.Gid)
	}
	if os.SameFile(before, after) {
		t.Error("the file was rewritten in place, so a node could read half of it")
	}
}

func TestConcurrentTokenCommandsLoseNoChange(t *testing.T) {
	const count = 20
	file := tempFileWith(t, tokenLines(count))
	var commands sync.WaitGroup
	for i := range count {
		commands.Go(func() { runCLI(t.Context(), nil, "token", fmt.Sprint("team-", i), "--revoke", "--file", file) })
		commands.Go(func() { runCLI(t.Context(), nil, "token", "new", "--scope", "lock", "--file", file) })
	}
	commands.Wait()
	if text := mustReadFile(t, file); strings.Contains(text, "team-") || strings.Count(text, `"new"`) != count {
		t.Errorf("the file has:\n%s", text)
	}
}
