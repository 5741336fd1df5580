//go:build !linux

package node

import "time"

// systemSuspended has no boot clock to read here; the wall clock reveals a suspend.
func systemSuspended() time.Duration { return 0 }
