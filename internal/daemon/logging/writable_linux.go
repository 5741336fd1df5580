package logging

import (
	"time"

	"golang.org/x/sys/unix"
)

// awaitWritable waits up to timeout until a write to fd would not block, and reports whether that
// happened. A broken descriptor counts as writable, so that the write returns its error.
func awaitWritable(fd uintptr, timeout time.Duration) bool {
	for end := time.Now().Add(timeout); ; {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, int(max(time.Until(end), 0).Milliseconds()))
		if err != unix.EINTR {
			return n > 0 || err != nil
		}
	}
}
