//go:build unix && (!linux || race)

package socket

import "syscall"

// The race detector needs these functions to see that a write precedes the read of its data.

func sysRead(fd int, p []byte) (int, error)  { return syscall.Read(fd, p) }
func sysWrite(fd int, p []byte) (int, error) { return syscall.Write(fd, p) }
