package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Reloader holds the current certificates and reloads them when their files change.
type Reloader struct {
	// Immutable after construction.
	files Files
	log   *slog.Logger

	current atomic.Pointer[tlsConfigs]
	warning atomic.Pointer[string] // see Warning

	mu              sync.Mutex    // guards the fields below
	loaded          fileContents  // the contents that current was built from
	rejected        *fileContents // the unusable contents last read; nil if the last read was good
	rejectionLogged bool          // the error about rejected has been reported
	refused         *parsedFiles  // the files that a peer would refuse, as logged; nil if it would accept the current ones
	lastWarning     time.Time     // time of the last expiry warning; zero if there was none
	warnedExpired   bool          // that warning said that the certificate had already expired
}

// tlsConfigs are the TLS configurations built from one version of the files.
type tlsConfigs struct {
	*parsedFiles
	native, http, client *tls.Config
}

// Open loads the files. An error is a *FileError. log receives reloads at info level, approaching
// expiry and a certificate that peers may refuse at warn, and unusable files at error.
func Open(files Files, log *slog.Logger) (*Reloader, error) {
	r := &Reloader{files: files, log: log}
	read, err := files.read()
	if err != nil {
		return nil, err
	}
	m, err := files.parse(&read)
	if err != nil {
		return nil, err
	}
	r.loaded = read
	r.current.Store(newTLSConfigs(m))
	r.updateWarningLocked() // r is not shared yet
	return r, nil
}

func newTLSConfigs(m *parsedFiles) *tlsConfigs {
	c := &tlsConfigs{parsedFiles: m, client: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: m.peerCAs}}
	if m.cert == nil {
		return c
	}
	c.client.Certificates = []tls.Certificate{*m.cert}
	server := func(clientAuth tls.ClientAuthType) *tls.Config {
		s := &tls.Config{
			MinVersion: tls.VersionTLS12, Certificates: c.client.Certificates,
			// A resumed session would reuse the client certificate of the earlier handshake.
			// Connections are long-lived, so resumption would save little.
			SessionTicketsDisabled: true,
		}
		if m.clientCAs != nil {
			s.ClientAuth, s.ClientCAs = clientAuth, m.clientCAs
		}
		return s
	}
	c.native = server(tls.RequireAndVerifyClientCert)
	c.http = server(tls.VerifyClientCertIfGiven)
	c.http.NextProtos = []string{"http/1.1"} // WebSockets need the Upgrade header, which HTTP/2 lacks
	return c
}

// RequiresClientCert reports whether clients need a certificate.
func (r *Reloader) RequiresClientCert() bool { return r.files.ClientCA != "" }

// ClientCAs returns the CAs that now verify clients. The caller must not modify them.
func (r *Reloader) ClientCAs() []*x509.Certificate { return r.current.Load().clientCAList }

// Native returns the TLS configuration of the native port. Each handshake uses the certificates
// that are current at that time.
func (r *Reloader) Native() *tls.Config {
	return dynamicConfig(func() *tls.Config { return r.current.Load().native })
}

// HTTP returns the TLS configuration of the HTTP port. It admits a client without a certificate
// even if one is required, so the handler must check VerifiedChains.
func (r *Reloader) HTTP() *tls.Config {
	return dynamicConfig(func() *tls.Config { return r.current.Load().http })
}

func dynamicConfig(current func() *tls.Config) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current(), nil },
	}
}

// Client returns the current configuration for dialing peers. The caller must not modify it.
func (r *Reloader) Client() *tls.Config { return r.current.Load().client }

// Expires returns the earliest expiry in the node's certificate chain, up to its root, or zero if
// it has no certificate.
func (r *Reloader) Expires() time.Time { return r.current.Load().expires }

// Names returns the subject and issuer of the node's certificate. Both are empty if it has none.
func (r *Reloader) Names() (subject, issuer string) {
	m := r.current.Load().parsedFiles
	return m.subject, m.issuer
}

// Reload reads the files immediately. After an error the old certificates stay in use.
func (r *Reloader) Reload() (changed bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	read, changed, err := r.loadLocked()
	if err != nil {
		r.rejected, r.rejectionLogged = &read, true // the caller reports the error
	}
	r.updateWarningLocked()
	return changed, err
}

// loadLocked reads the files, and installs them if they have changed and are usable.
func (r *Reloader) loadLocked() (read fileContents, changed bool, err error) {
	read, err = r.files.read()
	if err != nil {
		return read, false, err
	}
	if !read.equal(&r.loaded) {
		m, err := r.files.parse(&read)
		if err != nil {
			return read, false, err
		}
		r.loaded = read
		r.lastWarning = time.Time{}
		r.warnedExpired = false
		changed = true
		r.current.Store(newTLSConfigs(m))
	}
	r.rejected, r.rejectionLogged = nil, false
	return read, changed, nil
}

// pollInterval is how often the files are checked. Their contents are compared, because Kubernetes
// updates them by swapping a symlink, which may leave times and sizes unchanged.
const pollInterval = 5 * time.Second

// Run reloads changed files and warns of expiry until ctx is done. It calls onReload after each
// of its reloads.
func (r *Reloader) Run(ctx context.Context, onReload func()) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		r.WarnOfExpiry(time.Now())
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if r.poll() {
				onReload()
			}
		}
	}
}

// poll reloads the files if they have changed. A certificate and key that are written one after the
// other mismatch for a moment, so an error is logged only if the same contents fail twice in a row,
// and then only once.
func (r *Reloader) poll() (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	read, changed, err := r.loadLocked()
	switch {
	case changed:
		r.log.Info("certificates reloaded", "event", "certificate", "expires", r.Expires().UTC())
	case err == nil:
	case r.rejected == nil || !read.equal(r.rejected):
		r.rejected, r.rejectionLogged = &read, false
	case !r.rejectionLogged:
		r.rejectionLogged = true
		r.log.Error("the certificate files can't be used: keeping the previous certificates", "event", "certificate", "err", err)
	}
	r.updateWarningLocked() // also without a change, because validity depends on the time
	return changed
}

const (
	maxWarningPeriod = 14 * 24 * time.Hour // warn at most this long before expiry
	warningInterval  = 24 * time.Hour
)

// warningPeriod returns how long before expiry to start warning: a fifth of the lifetime at most,
// because short-lived certificates are renewed late. A CA gets no less notice than the node's own.
func (p *parsedFiles) warningPeriod() time.Duration {
	lifetime := func(c *x509.Certificate) time.Duration { return c.NotAfter.Sub(c.NotBefore) }
	return min(maxWarningPeriod, max(lifetime(p.sent[0]), lifetime(p.expiring))/5)
}

// WarnOfExpiry logs, once a day, that a certificate of the chain will expire soon or has expired.
func (r *Reloader) WarnOfExpiry(now time.Time) {
	m := r.current.Load().parsedFiles
	left := m.expires.Sub(now)
	r.mu.Lock()
	defer r.mu.Unlock()
	warnedRecently := now.Sub(r.lastWarning) < warningInterval && r.warnedExpired == (left <= 0)
	if m.cert == nil || left > m.warningPeriod() || warnedRecently {
		return
	}
	r.lastWarning, r.warnedExpired = now, left <= 0
	if r.warnedExpired {
		r.log.Error("the certificate has expired: clients refuse it", "event", "certificate", "file", r.files.Cert, "expired", m.expires.UTC(), "subject", subjectOf(m.expiring))
		return
	}
	r.log.Warn("the certificate expires soon: renew it", "event", "certificate", "file", r.files.Cert, "expires", m.expires.UTC(), "subject", subjectOf(m.expiring))
}
