//go:build !linux

package harness

// OnLinux reports whether tests may use what only Linux has.
const OnLinux = false
