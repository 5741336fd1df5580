//go:build linux

package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"time"
)

// holdfastTLSStarter returns a starter for a single node whose ports accept only TLS.
func holdfastTLSStarter(program string) serverStarter {
	return func(s *server) error {
		dir, err := os.MkdirTemp("", "holdfast-compare-")
		if err != nil {
			return err
		}
		s.certificateDir = dir
		file := filepath.Join(dir, "node.pem")
		if s.tls, err = writeCertificate(file); err != nil {
			return err
		}
		return holdfastStarter(program, inMemory, "HOLDFAST_TLS_CERT="+file, "HOLDFAST_TLS_KEY="+file)(s)
	}
}

// writeCertificate writes a self-signed certificate for loopback and its key to one file, and
// returns the configuration of a client that trusts it.
func writeCertificate(file string) (*tls.Config, error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(0, 0, 1)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	return &tls.Config{RootCAs: roots}, os.WriteFile(file, text, 0o600)
}
