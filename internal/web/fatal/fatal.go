// Package fatal keeps net/http from recovering a panic of the node. That would leave the
// node's mutex locked, and a process that restarts is better than one that hangs.
package fatal

import (
	"fmt"
	"runtime/debug"
)

// OnPanic, when deferred, turns a panic into the end of the process.
func OnPanic() {
	if failure := recover(); failure != nil {
		go panic(fmt.Sprintf("web: %v\n\n%s", failure, debug.Stack())) // nothing recovers it there
		select {}
	}
}
