package daemon

import (
	"errors"
	"slices"
	"strings"

	"holdfast/internal/daemon/config"
	"holdfast/internal/node"
)

// Reload applies the settings that can change at run time: certificates, auth tokens, cluster
// secrets and the log level. If the configuration has any problem, nothing changes. It returns nil
// only if all of them are in force, and a start would accept them too.
func (d *Daemon) Reload() error {
	d.reloadMu.Lock()
	defer d.reloadMu.Unlock()
	fresh, needRestart := d.cfg.Reload()
	if len(fresh.Problems) > 0 {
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
	err := errors.Join(authErr, certErr, startError(fresh))
	d.reloadFailed.Store(err != nil)
	d.log.Info("reloaded", "event", "reload", "auth_token_changed", changed, "cluster_secret_changed", secretsChanged,
		"certificates_changed", certificatesChanged, "log_level", string(fresh.LogLevel))
	if err == nil && fresh.AuthEnabled() != d.cfg.AuthEnabled() {
		return errors.New("turning authentication on or off needs a restart")
	}
	return err
}

// startError returns why a start would refuse a reloaded configuration, or nil.
func startError(fresh *config.Settings) error {
	if problems := slices.Concat(fresh.Problems, fresh.StartProblems); len(problems) > 0 {
		return errors.New(strings.Join(problems, "\n"))
	}
	return nil
}

// report returns what is wrong with the components around the node. It takes no lock.
func (d *Daemon) report() (r node.Report) {
	r.ReloadFailed = d.reloadFailed.Load() || (d.certs != nil && d.certs.FilesUnusable())
	if d.links != nil {
		r.WrongAddresses = d.links.WrongAddresses()
	}
	return r
}
