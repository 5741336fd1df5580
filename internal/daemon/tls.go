package daemon

import (
	"fmt"

	"holdfast/internal/daemon/certs"
	"holdfast/internal/daemon/config"
	"holdfast/internal/daemon/metrics"
	"holdfast/internal/web/ui"
)

// openCertificates loads the TLS files, if any are configured.
func (d *Daemon) openCertificates() (err error) {
	if files := d.cfg.CertificateFiles(); files.Cert != "" || files.CA != "" {
		if d.certs, err = certs.Open(files, d.rootLogger.Component("certs")); err != nil {
			return fmt.Errorf("%s: %w", config.TLSSetting(err), err)
		}
	}
	return nil
}

// reloadCertificates reloads the TLS files and reports whether they changed. On error it logs and
// keeps the previous ones.
func (d *Daemon) reloadCertificates() (changed bool, err error) {
	if d.certs == nil {
		return false, nil
	}
	changed, err = d.certs.Reload()
	if err != nil {
		d.log.Error("certificates not reloaded: keeping the previous ones", "event", "certificate", "setting", config.TLSSetting(err), "err", err)
	}
	return changed, err
}

// certMetricsFunc returns a function that describes the server certificate for the metrics, or nil
// if TLS is off.
func (d *Daemon) certMetricsFunc() func() metrics.Certificate {
	if !d.cfg.TLSEnabled() {
		return nil
	}
	return func() metrics.Certificate {
		return metrics.Certificate{Expires: d.certs.Expires(), HasWarning: d.certs.Warning() != ""}
	}
}

// certInfoFunc returns a function that describes the server certificate for the dashboard, or nil
// if TLS is off.
func (d *Daemon) certInfoFunc() func() ui.Certificate {
	if !d.cfg.TLSEnabled() {
		return nil
	}
	return func() ui.Certificate {
		subject, issuer := d.certs.Names()
		return ui.Certificate{Subject: subject, Issuer: issuer, NotAfter: d.certs.Expires(), Warning: d.certs.Warning()}
	}
}
