//go:build !unix

package harness

import "os"

// lockFile does nothing: test binaries share their programs only on Unix.
func lockFile(*os.File) error { return nil }
