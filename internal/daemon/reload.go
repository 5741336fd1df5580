package daemon

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/base/membership"
	"holdfast/internal/daemon/config"
)

// Reload applies the settings that can change at run time: certificates, auth tokens, cluster
// secrets and the log level. If the configuration has any problem, nothing changes. It returns nil
// only if all of them are in force, and a start would accept them too.
func (d *Daemon) Reload() error {
	d.reloadMu.Lock()
	defer d.reloadMu.Unlock()
	fresh, needRestart := d.cfg.Reload()
	if len(fresh.Problems) > 0 {
		d.settingsNeedRestart.Store(false)
		d.reloadFailed.Store(true)
		d.log.Error("reload failed: keeping the previous configuration", "event", "reload", "problems", fresh.Problems)
		return startError(fresh)
	}
	LogWarnings(d.log, fresh)
	if len(needRestart) > 0 {
		d.log.Warn("changed settings need a restart", "event", "reload", "settings", needRestart)
	}
	changed, authErr := d.reloadAuth(fresh)
	secretsChanged := d.links != nil && len(fresh.ClusterSecret) > 0 && d.replaceSecrets(fresh.ClusterSecret.Reveal())
	certificatesChanged, certErr := d.reloadCertificates()
	d.publishAuthDigests()
	d.rootLogger.SetLevel(string(fresh.LogLevel))
	d.log.Info("reloaded", "event", "reload", "auth_token_changed", changed, "cluster_secret_changed", secretsChanged,
		"certificates_changed", certificatesChanged, "log_level", string(fresh.LogLevel))
	err := errors.Join(authErr, startError(fresh))
	needRestart = slices.DeleteFunc(needRestart, func(name string) bool { return !slices.Contains(config.Credentials, name) })
	restartRepairs := err == nil && len(needRestart) > 0
	if restartRepairs { // and certErr may be about files that a start would not read
		err = fmt.Errorf("this change of %s %w", strings.Join(needRestart, " and "), ErrRestartNeeded)
	}
	err = errors.Join(err, certErr)
	d.settingsNeedRestart.Store(restartRepairs)
	d.reloadFailed.Store(err != nil)
	return err
}

// ReloadService is Reload for a caller that knows whether config.Credentials have changed in the service's
// environment. If so, the node may be reading the wrong files, and only a restart applies the change.
func (d *Daemon) ReloadService(environmentChanged bool) error {
	d.environmentChanged.Store(environmentChanged)
	err := d.Reload()
	if environmentChanged {
		d.log.Error("reload failed", "event", "reload", "err", errEnvironmentChanged)
		return errors.Join(errEnvironmentChanged, err)
	}
	return err
}

// ErrRestartNeeded is part of the error of a reload if only a restart applies the change.
var ErrRestartNeeded = errors.New("needs a restart")

var errEnvironmentChanged = fmt.Errorf("a variable for auth tokens, the cluster secret or TLS has changed in the service's environment, which %w", ErrRestartNeeded)

// startError returns why a start would refuse a reloaded configuration, or nil.
func startError(fresh *config.Settings) error {
	if problems := slices.Concat(fresh.Problems, fresh.StartProblems); len(problems) > 0 {
		return errors.New(strings.Join(problems, "\n"))
	}
	return nil
}

// report returns what is wrong with the components around the node. It takes no lock.
func (d *Daemon) report() (r membership.Report) {
	r.RestartNeeded = d.environmentChanged.Load() || d.settingsNeedRestart.Load()
	r.ReloadFailed = !r.RestartNeeded && (d.reloadFailed.Load() || d.tokens.pollFailed.Load())
	if d.links != nil {
		r.WrongAddresses = d.links.WrongAddresses()
	}
	return r
}
