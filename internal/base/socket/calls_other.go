//go:build unix && !(linux && (amd64 || arm64) && !race)

package socket

import "syscall"

// Builds with the race detector use these on Linux too: they tell it that a write happens before the
// read of its bytes.
var read, write = syscall.Read, syscall.Write
