package harness

import (
	"os"
	"os/signal"
	"syscall"
)

// RestoreChildSignals gives child processes the default handling of the signals that this process
// was started to ignore: SIGHUP under nohup, and SIGINT in the background of a script. A child
// inherits an ignored signal, and a shell cannot even trap it, but a caught one is reset.
func RestoreChildSignals() {
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
}
