package certs

import (
	"crypto/x509"
	"fmt"
)

// unusableFilesWarning omits the error, which names files, because every reader may see a warning.
const unusableFilesWarning = "the certificate files can't be used, so a restart would fail: the log says why"

// Warning returns what is likely to keep the node out of its cluster or from restarting, or "".
// It can be wrong, because a peer may have other CA files or reach the node through a proxy.
func (r *Reloader) Warning() string { return *r.warning.Load() }

// updateWarningLocked checks the current files. It logs a refusal once for each version of them.
func (r *Reloader) updateWarningLocked() {
	m, warning := r.current.Load().parsedFiles, ""
	if err := m.verifyAsPeer(r.files.Host); err != nil {
		warning = "peers may refuse this node's certificate on new connections: " + err.Error()
		if r.refused != m {
			r.log.Warn("peers may refuse this node's certificate on new connections: fix it before a node restarts",
				"event", "certificate", "file", r.files.Cert, "err", err)
		}
		r.refused = m
	} else if r.refused != nil {
		r.log.Info("the certificate passes the check as a peer now", "event", "certificate", "file", r.files.Cert)
		r.refused = nil
	}
	if warning == "" && r.rejectionLogged {
		warning = unusableFilesWarning
	}
	r.warning.Store(&warning)
}

// verifyAsPeer returns why a peer with the same CA files would refuse the node's certificate now,
// when it dials host or when the node dials it.
func (m *parsedFiles) verifyAsPeer(host string) error {
	if m.cert == nil || host == "" {
		return nil
	}
	if _, err := verify(m.sent, x509.VerifyOptions{Roots: m.peerCAs, DNSName: host}); err != nil {
		return err
	}
	if m.clientCAs == nil {
		return nil
	}
	if err := m.verifyAsClient(); err != nil {
		return fmt.Errorf("as a client certificate: %w", err)
	}
	return nil
}
