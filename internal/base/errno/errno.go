// Package errno recognizes the errors of sockets on every system.
package errno

import (
	"errors"
	"slices"
	"syscall"
)

// Is is errors.Is for a socket's error. On Windows, constants such as syscall.ECONNRESET are
// placeholders that the system never returns, so it also matches their equivalents.
func Is(err error, posix syscall.Errno) bool {
	return errors.Is(err, posix) || slices.ContainsFunc(equivalents[posix], func(e syscall.Errno) bool { return errors.Is(err, e) })
}

// Texts returns the messages of the errors that Is matches.
func Texts(posix syscall.Errno) []string {
	texts := []string{posix.Error()}
	for _, e := range equivalents[posix] {
		texts = append(texts, e.Error())
	}
	return texts
}
