//go:build !race

package socket

import (
	"syscall"
	"unsafe"
)

// The sockets never block, so these calls bypass the Go scheduler. syscall.Read and syscall.Write
// let it hand the CPU to another thread during the call, and keep its monitor thread polling: about
// a tenth of the CPU time with many connections that each have one request in flight.

func sysRead(fd int, p []byte) (int, error)  { return rawIO(syscall.SYS_READ, fd, p) }
func sysWrite(fd int, p []byte) (int, error) { return rawIO(syscall.SYS_WRITE, fd, p) }

func rawIO(call uintptr, fd int, p []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
