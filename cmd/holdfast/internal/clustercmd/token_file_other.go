//go:build !unix

package clustercmd

import "os"

func lockDirectoryOf(string) (unlock func()) { return func() {} }

func copyOwner(*os.File, os.FileInfo) error { return nil }
