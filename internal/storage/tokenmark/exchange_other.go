//go:build !linux

package tokenmark

import "os"

// swapIntoPlace renames temp to name. This platform has no atomic exchange.
func swapIntoPlace(temp, name string) error { return os.Rename(temp, name) }
