package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// signalError is the cancellation cause of a context that a signal ended.
type signalError struct{ signal syscall.Signal }

func (e *signalError) Error() string { return fmt.Sprintf("signal %s", signalName(e.signal)) }

// catchSignals delivers the given signals on a channel until stop is called. Signals that were
// ignored at startup (nohup, background jobs of a script) stay ignored, here and in the command.
func catchSignals(signals ...syscall.Signal) (received <-chan os.Signal, stop func()) {
	ch := make(chan os.Signal, 32) // room for every kind of signal; repeats of one kind may coalesce
	for _, sig := range signals {
		if !signal.Ignored(sig) {
			signal.Notify(ch, sig)
		}
	}
	return ch, func() { signal.Stop(ch) }
}

// cancelOnSignal returns a context that is cancelled, with a *signalError as its cause, by the
// first signal for which cancelsWait is true.
func cancelOnSignal(ctx context.Context, signals <-chan os.Signal) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case sig := <-signals:
				if s := sig.(syscall.Signal); cancelsWait(s) {
					cancel(&signalError{s})
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() {
		cancel(context.Canceled)
		<-done
	}
}

// endedBySignal reports whether a signal cancelled ctx.
func endedBySignal(ctx context.Context) bool {
	var sigErr *signalError
	return errors.As(context.Cause(ctx), &sigErr)
}

// catchSIGPIPE makes writes to a closed stdout or stderr fail instead of killing a process that
// holds or serves locks. Unlike an ignored signal, a caught one is not inherited by the command.
func catchSIGPIPE() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }
