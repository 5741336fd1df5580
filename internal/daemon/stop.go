package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"
	"time"

	"holdfast/internal/daemon/config"
	"holdfast/internal/quorum"
)

// WaitForStop blocks until a stop is requested or a component fails, and returns that component's
// error. Meanwhile it reloads the configuration on SIGHUP.
func (d *Daemon) WaitForStop(ctx context.Context, signals <-chan os.Signal) error {
	for {
		select {
		case <-ctx.Done():
			d.log.Info("stopping", "reason", context.Cause(ctx).Error())
			return nil
		case err := <-d.componentErrs:
			d.log.Error("stopping: a component failed", "err", err)
			return err
		case err := <-d.node.Failed():
			d.handleNodeFailure(err)
			return err
		case sig := <-signals:
			if sig == syscall.SIGHUP {
				_ = d.Reload() // which logs its errors
				continue
			}
			d.log.Info("stopping", "reason", sig.String())
			return nil
		}
	}
}

// handleNodeFailure logs why the node stopped, and records an incomplete Raft log for the next
// startup.
func (d *Daemon) handleNodeFailure(cause error) {
	var err error
	if errors.Is(cause, quorum.ErrIncompleteLog) {
		err = d.dataDir.MarkRaftLogIncomplete()
	}
	d.log.Error("stopping: the node cannot continue", "err", cause)
	if err != nil {
		d.log.Error("cannot record that the Raft log is incomplete: do not start this node with it again", "event", "raft-log", "err", err)
	}
}

// LogWarnings logs the warnings about a configuration.
func LogWarnings(log *slog.Logger, s *config.Settings) {
	for _, warning := range s.Warnings {
		log.Warn("check the configuration", "event", "config", "detail", warning)
	}
}

var (
	errStopTimeout  = errors.New("HOLDFAST_STOP_TIMEOUT expired")
	errSecondSignal = errors.New("second signal: exiting immediately")
)

// Stop shuts the daemon down gracefully, within HOLDFAST_STOP_TIMEOUT or until a second signal.
// After an error the shutdown may be incomplete, and the caller must exit.
func (d *Daemon) Stop(signals <-chan os.Signal) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), d.cfg.StopTimeout.Duration(), errStopTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- d.shutdown(ctx) }()
	for {
		select {
		case err := <-done:
			if err != nil && ctx.Err() != nil {
				return fmt.Errorf("%w: %w", context.Cause(ctx), err)
			}
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		case sig := <-signals:
			if sig != syscall.SIGHUP {
				return fmt.Errorf("%w (%v)", errSecondSignal, sig)
			}
		}
	}
}

// shutdown stops the components. The order matters, for the reason given at each step.
func (d *Daemon) shutdown(ctx context.Context) error {
	// Fail readiness while still serving, so that load balancers do not send new clients to a
	// closed port.
	d.node.SetStopping()
	sleep(ctx, d.cfg.DrainDelay.Duration())

	// Switch over while the ports are still open. Otherwise clients would have no active node until
	// the peers detect the failure.
	leaveErr := d.node.Leave(ctx)
	select {
	case err := <-d.node.Failed(): // the node failed during the shutdown
		d.handleNodeFailure(err)
	default:
	}

	// Respond to long polls, which would otherwise keep the HTTP port open until they time out.
	d.webServer.EndPolls()

	// Redirect native clients and flush their responses. Otherwise they would see only a broken
	// connection, and could miss a grant.
	nativeErr := d.nativeServer.Shutdown(ctx)

	// Stop HTTP after the native port, so that health checks work for as long as possible.
	webErr := d.webServer.Shutdown(ctx)

	// Close the peer links only when nothing is served any more, because peers take a closed link
	// to mean that this process has exited.
	d.closeLinks()

	// Let the time until now count against the leases, even if the downtime cannot be measured.
	d.node.StoreClock()

	// Keep timers and the token high-water mark running until no client can get a grant.
	d.stopBackground()
	d.goroutines.Wait()

	// Unlock the data directory only now: another process may then read the high-water mark and
	// continue above it.
	closeErr := d.closeDataDir()

	// Write the queued log lines last, so that a stalled reader delays only the exit. It must not
	// make the shutdown time out.
	deadline, _ := ctx.Deadline()
	d.stopLogs(min(logDrainTimeout, time.Until(deadline)/2))
	return errors.Join(leaveErr, nativeErr, webErr, closeErr)
}

// sleep waits for d, or until ctx is canceled.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
