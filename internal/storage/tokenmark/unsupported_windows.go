package tokenmark

import (
	"errors"
	"os"
)

var errUnsupported = errors.New("a data directory is not supported on Windows")

// Check returns the error that Open would hit.
func Check(string) error { return errUnsupported }

// IsWritableDir reports that no directory can be used.
func IsWritableDir(string) bool { return false }

func lockDir(string) (*os.File, error) { return nil, errUnsupported }
