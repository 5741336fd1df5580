//go:build !linux

package journal

import "os"

func syncData(f *os.File) error { return f.Sync() }

// overwritesInPlace is false, because zeros gain nothing without fdatasync.
func overwritesInPlace(string) bool { return false }
