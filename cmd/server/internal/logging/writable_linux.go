package logging

import (
	"time"

	"golang.org/x/sys/unix"
)

// writable waits until a write would not block. A broken descriptor counts as writable, so that the write reports it.
func writable(fd uintptr, timeout time.Duration) bool {
	for end := time.Now().Add(timeout); ; {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, int(max(time.Until(end), 0).Milliseconds()))
		if err != unix.EINTR {
			return n > 0 || err != nil
		}
	}
}
