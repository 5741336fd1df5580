//go:build linux && (amd64 || arm64)

package filetrace

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// listener receives the system calls of a filtered thread. See seccomp_unotify(2).
type listener uintptr

// call is struct seccomp_notif.
type call struct {
	id        uint64
	_, _      uint32 // pid, flags
	number, _ uint32 // and the architecture
	_         uint64 // instruction pointer
	args      [6]uint64
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     int64 // return value
	errno int32 // negated
	flags uint32
}

// listenToThisThread makes the calling thread wait for the listener in each of those system calls.
func listenToThisThread(calls []uint32) (listener, error) {
	// A signal, such as the runtime's for preemption, would withdraw a waiting call. Those that become
	// panics must get through.
	blocked := unix.Sigset_t{Val: [16]uint64{^uint64(1<<(unix.SIGSEGV-1) | 1<<(unix.SIGBUS-1) | 1<<(unix.SIGFPE-1))}}
	if err := unix.PthreadSigmask(unix.SIG_BLOCK, &blocked, nil); err != nil {
		return 0, err
	}
	fd, err := filterThisThread(calls, unix.SECCOMP_RET_USER_NOTIF, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER)
	if err == nil { // this makes the thread switches faster, from Linux 6.6 on
		_, _, _ = unix.RawSyscall(unix.SYS_IOCTL, fd, unix.SECCOMP_IOCTL_NOTIF_SET_FLAGS, unix.SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP)
	}
	return listener(fd), err
}

// filterThisThread sets the action for those system calls. A filter cannot be removed, so it locks the
// goroutine to its thread, which then ends with it.
func filterThisThread(calls []uint32, action uint32, flags uintptr) (fd uintptr, err error) {
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("prepare a seccomp filter: %w", err)
	}
	filter := buildFilter(calls, action)
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, fmt.Errorf("install a seccomp filter: %w", errno)
	}
	return fd, nil
}

func buildFilter(calls []uint32, action uint32) (filter []unix.SockFilter) {
	const numberOffset, firstArgOffset = 0, 16 // in struct seccomp_data
	match := func(offset uint32, values []uint32, action uint32) {
		filter = append(filter, unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset})
		for _, value := range values {
			filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: value, Jf: 1}, unix.SockFilter{Code: unix.BPF_RET, K: action})
		}
	}
	match(firstArgOffset, runtimeFDs(), unix.SECCOMP_RET_ALLOW)
	match(numberOffset, calls, action)
	return append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
}

// runtimeFDs returns stderr and the descriptor that wakes the network poller. The runtime uses them at
// times when no goroutine can run, and so none could respond.
var runtimeFDs = sync.OnceValue(func() []uint32 {
	fds := []uint32{2}
	time.AfterFunc(time.Hour, func() {}).Stop() // a timer starts the poller
	entries, _ := os.ReadDir("/proc/self/fd")
	for _, entry := range entries {
		if target, _ := os.Readlink("/proc/self/fd/" + entry.Name()); target == "anon_inode:[eventfd]" {
			fd, _ := strconv.ParseUint(entry.Name(), 10, 32)
			fds = append(fds, uint32(fd))
		}
	}
	return fds
})

func (l listener) receive() (*call, error) {
	c := new(call)
	return c, l.ioctl(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(c))
}

// respond fails the call with errno. If that is 0, the call is performed, or with skip only succeeds.
func (l listener) respond(c *call, errno syscall.Errno, skip bool) error {
	r := response{id: c.id, errno: -int32(errno)}
	if errno == 0 && !skip {
		r.flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
	}
	return l.ioctl(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&r))
}

func (l listener) ioctl(request uintptr, arg unsafe.Pointer) error {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(l), request, uintptr(arg)); errno {
		case 0:
			return nil
		case unix.EINTR:
		default:
			return fmt.Errorf("seccomp listener: %w", errno)
		}
	}
}

func (l listener) close() { unix.Close(int(l)) }
