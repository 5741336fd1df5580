//go:build (amd64 || arm64) && !race

package socket

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// Go's scheduler assumes that a system call may block. It wakes its monitor thread for the call, and
// that thread may hand the processor to another. These calls never block, so they bypass the scheduler.
// Unlike read and write, recvfrom and sendto also bypass the kernel's file layer.

func read(fd int, p []byte) (int, error) {
	if !mayBypassScheduler() {
		return syscall.Read(fd, p)
	}
	return rawCall(syscall.SYS_RECVFROM, fd, p, 0)
}

func write(fd int, p []byte) (int, error) {
	if !mayBypassScheduler() {
		return syscall.Write(fd, p)
	}
	return rawCall(syscall.SYS_SENDTO, fd, p, syscall.MSG_NOSIGNAL)
}

// rawCall does not block even if a custom dialer has left the socket in blocking mode.
func rawCall(number uintptr, fd int, p []byte, flags uintptr) (int, error) {
	flags |= syscall.MSG_DONTWAIT
	n, _, errno := syscall.RawSyscall6(number, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), flags, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// bypassPeriod is the interval at which the monitor thread runs in a busy program.
const bypassPeriod = 10 * time.Millisecond

var inBypassPeriod atomic.Bool

// mayBypassScheduler reports whether the monitor thread will run soon even if this call does not wake it.
//
// That thread preempts goroutines, and polls the network while all processors are busy. In an idle
// program it sleeps until the next timer or ordinary system call. With raw calls alone, the work that
// some input starts could thus keep heartbeats and lease extensions from running. So each period
// begins with an ordinary call, and the timer that ends it limits the thread's next sleep.
func mayBypassScheduler() bool {
	if inBypassPeriod.Load() || inBypassPeriod.Swap(true) {
		return true
	}
	time.AfterFunc(bypassPeriod, func() { inBypassPeriod.Store(false) })
	return false
}
