package certs

import (
	"context"
	"crypto/tls"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Keeper has the certificates that count now.
type Keeper struct {
	// Static after construction.
	files Files
	log   *slog.Logger

	now atomic.Pointer[configs]

	mu      sync.Mutex // guards what follows
	read    contents   // what now was made of
	refused *contents  // what could not be used, as it was read last; nil: all is well
	told    bool       // of refused
	warned  time.Time  // of the end of the certificate; zero: not yet
	over    bool       // that warning said that the end has come
}

// configs are made of one state of the files.
type configs struct {
	*material
	native, http, client *tls.Config
}

// Open reads the files. An error holds a *Fault. log gets reloads at info, the
// end of the certificate at warn, and files that can't be used at error.
func Open(files Files, log *slog.Logger) (*Keeper, error) {
	k := &Keeper{files: files, log: log}
	read, err := files.read()
	if err != nil {
		return nil, err
	}
	m, err := files.parse(&read)
	if err != nil {
		return nil, err
	}
	k.read = read
	k.now.Store(newConfigs(m))
	return k, nil
}

func newConfigs(m *material) *configs {
	c := &configs{material: m, client: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: m.peers}}
	if m.own == nil {
		return c
	}
	c.client.Certificates = []tls.Certificate{*m.own}
	server := func(demand tls.ClientAuthType) *tls.Config {
		s := &tls.Config{
			MinVersion: tls.VersionTLS12, Certificates: c.client.Certificates,
			// A session that is taken up again brings the client's certificate of back
			// then, and connections last long: there is little to be saved.
			SessionTicketsDisabled: true,
		}
		if m.clients != nil {
			s.ClientAuth, s.ClientCAs = demand, m.clients
		}
		return s
	}
	c.native = server(tls.RequireAndVerifyClientCert)
	c.http = server(tls.VerifyClientCertIfGiven)
	c.http.NextProtos = []string{"http/1.1"} // HTTP/2 has no upgrade, which WebSockets and peers need
	return c
}

// AsksClients says whether clients need a certificate.
func (k *Keeper) AsksClients() bool { return k.files.ClientCA != "" }

// Native is the configuration of the native port. Whatever it says is what
// counts when a client connects.
func (k *Keeper) Native() *tls.Config {
	return follow(func() *tls.Config { return k.now.Load().native })
}

// HTTP is that of the HTTP port. Where clients need a certificate, one that has
// none is let in: whoever serves must look at VerifiedChains.
func (k *Keeper) HTTP() *tls.Config {
	return follow(func() *tls.Config { return k.now.Load().http })
}

func follow(now func() *tls.Config) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return now(), nil },
	}
}

// Client is what peers are dialled with now. It must not be changed.
func (k *Keeper) Client() *tls.Config { return k.now.Load().client }

// Expires is when the first certificate of the own chain runs out; zero if there
// is none.
func (k *Keeper) Expires() time.Time { return k.now.Load().expires }

// Names says to whom the own certificate was issued, and by whom; both are empty
// if there is none.
func (k *Keeper) Names() (subject, issuer string) {
	m := k.now.Load().material
	return m.subject, m.issuer
}

// Reload reads the files now. With an error everything stays as it is.
func (k *Keeper) Reload() (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	read, changed, err := k.readLocked()
	if err != nil {
		k.refused, k.told = &read, true // the caller tells
	}
	return changed, err
}

// readLocked takes the files over if they have changed and can be used.
func (k *Keeper) readLocked() (read contents, changed bool, err error) {
	read, err = k.files.read()
	if err != nil {
		return read, false, err
	}
	if !read.equal(&k.read) {
		m, err := k.files.parse(&read)
		if err != nil {
			return read, false, err
		}
		k.read, k.warned, k.over, changed = read, time.Time{}, false, true
		k.now.Store(newConfigs(m))
	}
	k.refused, k.told = nil, false
	return read, changed, nil
}

// period is how often the files are looked at. They are read as a whole: a link
// that is turned elsewhere, as Kubernetes does it, keeps all times and sizes.
const period = 5 * time.Second

// Run looks after the files until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for {
		k.warn(time.Now())
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			k.look()
		}
	}
}

// look takes over files that have changed. Who writes two files one after the
// other leaves them unfit for each other for a moment: only what stays unusable
// until the next look is told, once.
func (k *Keeper) look() {
	k.mu.Lock()
	defer k.mu.Unlock()
	read, changed, err := k.readLocked()
	switch {
	case changed:
		k.log.Info("certificates reloaded", "event", "certificate", "expires", k.Expires().UTC())
	case err == nil:
	case k.refused == nil || !read.equal(k.refused):
		k.refused, k.told = &read, false
	case !k.told:
		k.told = true
		k.log.Error("the certificate files can't be used: keeping the previous certificates", "event", "certificate", "err", err)
	}
}

const (
	soonest    = 14 * 24 * time.Hour // before its end a certificate is warned of
	remindEach = 24 * time.Hour
)

// early is how long before its end a certificate is warned of: one that lives for
// a day is renewed later than one that lives for a year.
func (m *material) early() time.Duration { return min(soonest, m.expires.Sub(m.issued)/5) }

// warn tells of a certificate that runs out soon, or has, once a day.
func (k *Keeper) warn(now time.Time) {
	m := k.now.Load().material
	left := m.expires.Sub(now)
	k.mu.Lock()
	defer k.mu.Unlock()
	if m.own == nil || left > m.early() || now.Sub(k.warned) < remindEach && k.over == (left <= 0) {
		return
	}
	k.warned, k.over = now, left <= 0
	if k.over {
		k.log.Error("the certificate has expired: clients refuse it", "event", "certificate", "file", k.files.Cert, "expired", m.expires.UTC())
		return
	}
	k.log.Warn("the certificate expires soon: renew it", "event", "certificate", "file", k.files.Cert, "expires", m.expires.UTC())
}
