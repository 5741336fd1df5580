// Package certstest generates certificates for tests.
package certstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Authority is a CA that issues certificates.
type Authority struct {
	File string // path of the CA's certificate, in PEM

	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// New returns a CA for ten years, whose files are in a temporary directory.
func New(t testing.TB, name string) *Authority {
	t.Helper()
	self := &Authority{cert: caTemplate(name), key: newKey(t)}
	return self.Certify(t, self, Period{Valid.From, 10 * Valid.Until})
}

// Certify returns a CA with the name and key of other, and a new certificate that a has signed. That
// is an intermediate or, if other is a itself, a renewed root.
func (a *Authority) Certify(t testing.TB, other *Authority, valid Period) *Authority {
	t.Helper()
	dir, name := t.TempDir(), other.cert.Subject.CommonName
	cert := signCertificate(t, caTemplate(name), a.cert, other.key, a.key, valid)
	signed := &Authority{File: filepath.Join(dir, name+".pem"), dir: dir, cert: cert, key: other.key}
	writePEM(t, signed.File, "CERTIFICATE", cert.Raw)
	return signed
}

func caTemplate(name string) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
}

// Pair holds the paths of a certificate and its key, in PEM.
type Pair struct{ Cert, Key string }

// Period is a certificate's validity period.
type Period struct{ From, Until time.Duration } // relative to now

var (
	// Valid began an hour ago and ends in a year.
	Valid = Period{-time.Hour, 365 * 24 * time.Hour}
	// Expired ended a minute ago.
	Expired = Period{-time.Hour, -time.Minute}
)

// Issue creates a server and client certificate for the given host names or addresses. Its files
// are named after the first host, and replace earlier ones.
func (a *Authority) Issue(t testing.TB, valid Period, hosts ...string) Pair {
	t.Helper()
	return a.IssueFor(t, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}, valid, hosts...)
}

// IssueFor is Issue with other extended key usages.
func (a *Authority) IssueFor(t testing.TB, usages []x509.ExtKeyUsage, valid Period, hosts ...string) Pair {
	t.Helper()
	template := &x509.Certificate{Subject: pkix.Name{CommonName: hosts[0]}, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usages}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	key := newKey(t)
	p := Pair{filepath.Join(a.dir, hosts[0]+".crt"), filepath.Join(a.dir, hosts[0]+".key")}
	writePEM(t, p.Cert, "CERTIFICATE", signCertificate(t, template, a.cert, key, a.key, valid).Raw)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	failOnError(t, err)
	writePEM(t, p.Key, "PRIVATE KEY", der)
	return p
}

// Loopback returns a configuration for both ends of a TLS connection to 127.0.0.1.
func Loopback(t testing.TB) *tls.Config {
	a := New(t, "ca")
	files := a.Issue(t, Valid, "127.0.0.1")
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	failOnError(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(a.cert)
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, ServerName: "127.0.0.1"}
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	failOnError(t, err)
	return key
}

func signCertificate(t testing.TB, template, parent *x509.Certificate, key, signer *ecdsa.PrivateKey, valid Period) *x509.Certificate {
	serial, err := rand.Int(rand.Reader, big.NewInt(1<<62))
	failOnError(t, err)
	template.SerialNumber = serial
	template.NotBefore, template.NotAfter = time.Now().Add(valid.From), time.Now().Add(valid.Until)
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	failOnError(t, err)
	cert, err := x509.ParseCertificate(der)
	failOnError(t, err)
	return cert
}

func writePEM(t testing.TB, name, kind string, der []byte) {
	failOnError(t, os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
}

func failOnError(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}
