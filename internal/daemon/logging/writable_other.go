//go:build !linux

package logging

import "time"

// awaitWritable always returns true on systems other than Linux, so log writes can block there.
func awaitWritable(uintptr, time.Duration) bool { return true }
