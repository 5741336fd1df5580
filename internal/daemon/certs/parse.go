package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/base/parse"
)

// parsedFiles holds the certificates and CA pools parsed from the files.
type parsedFiles struct {
	cert      *tls.Certificate    // the node's certificate; nil if it has none
	sent      []*x509.Certificate // cert, followed by any intermediates
	expires   time.Time           // the earliest expiry in cert's chain, up to its root
	expiring  *x509.Certificate   // the certificate that expires then
	subject   string
	issuer    string
	peerCAs   *x509.CertPool // nil means the system's CAs
	clientCAs *x509.CertPool // nil if clients need no certificate

	clientCAList []*x509.Certificate // the contents of clientCAs
}

// parse validates the files. It accepts an expired certificate: some clients may still accept it,
// whereas without one the node could serve nobody.
func (f *Files) parse(c *fileContents) (m *parsedFiles, err error) {
	var peerCAs, clientCAs []*x509.Certificate
	if f.CA != "" {
		if peerCAs, err = parseCertificates(f.CA, c[CA]); err != nil {
			return nil, &FileError{CA, err}
		}
	}
	if f.ClientCA != "" {
		if clientCAs, err = parseCertificates(f.ClientCA, c[ClientCA]); err != nil {
			return nil, &FileError{ClientCA, err}
		}
	}
	m = &parsedFiles{peerCAs: newCertPool(peerCAs), clientCAs: newCertPool(clientCAs), clientCAList: clientCAs}
	if f.Cert == "" {
		return m, nil
	}
	own, err := tls.X509KeyPair(c[Cert], c[Key])
	if err != nil {
		return nil, f.explainKeyPairError(c, err)
	}
	if m.sent, err = parseCertificates(f.Cert, c[Cert]); err != nil {
		return nil, &FileError{Cert, err}
	}
	m.cert = &own
	m.subject, m.issuer = subjectOf(m.sent[0]), m.sent[0].Issuer.String()
	first := firstToExpire(m.sent, peerCAs, clientCAs)
	m.expires, m.expiring = first.NotAfter, first
	if f.Peers && m.clientCAs != nil {
		if err := m.verifyAsClient(); err != nil && !isOutsideValidity(err) {
			return nil, &FileError{ClientCA, fmt.Errorf("%s does not accept the node's own certificate (%s), which it shows to its peers: %w", f.ClientCA, f.Cert, err)}
		}
	}
	return m, nil
}

// subjectOf returns a certificate's subject or, as many have none, its DNS names and IP addresses.
func subjectOf(c *x509.Certificate) string {
	if name := c.Subject.String(); name != "" {
		return name
	}
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return strings.Join(names, ", ")
}

// explainKeyPairError says which of the two files is bad, or that they do not match, as can happen
// when they are replaced by hand.
func (f *Files) explainKeyPairError(c *fileContents, err error) error {
	switch {
	case !containsPEMBlock(c[Cert], isCertificate):
		return &FileError{Cert, errNoCertificate(f.Cert, c[Cert])}
	case !containsPEMBlock(c[Key], isKey):
		return &FileError{Key, cmp.Or(parse.KeyFile.Mismatch(f.Key, c[Key]), fmt.Errorf("%s holds no private key in PEM without a password", f.Key))}
	case strings.Contains(err.Error(), "does not match"): // crypto/tls has no error type for this
		return &FileError{Key, fmt.Errorf("%s is not the key of the certificate in %s", f.Key, f.Cert)}
	}
	return &FileError{Cert, fmt.Errorf("%s with %s: %w", f.Cert, f.Key, err)}
}

func errNoCertificate(name string, text []byte) error {
	return cmp.Or(parse.CertificateFile.Mismatch(name, text), fmt.Errorf("%s holds no certificate in PEM", name))
}

func isCertificate(b *pem.Block) bool { return b.Type == "CERTIFICATE" }

func isKey(b *pem.Block) bool {
	return strings.HasSuffix(b.Type, "PRIVATE KEY") && b.Type != "ENCRYPTED PRIVATE KEY" && b.Headers["DEK-Info"] == ""
}

func containsPEMBlock(text []byte, match func(*pem.Block) bool) bool {
	for b, rest := pem.Decode(text); b != nil; b, rest = pem.Decode(rest) {
		if match(b) {
			return true
		}
	}
	return false
}

// parseCertificates returns all certificates in a PEM file. It is an error if there are none.
func parseCertificates(name string, text []byte) (all []*x509.Certificate, err error) {
	for b, rest := pem.Decode(text); b != nil; b, rest = pem.Decode(rest) {
		if !isCertificate(b) {
			continue
		}
		cert, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s, certificate %d: %w", name, len(all)+1, err)
		}
		all = append(all, cert)
	}
	if len(all) == 0 {
		return nil, errNoCertificate(name, text)
	}
	return all, nil
}

// verifyAsClient checks that peers which require client certificates would accept the node's.
func (m *parsedFiles) verifyAsClient() error {
	_, err := verify(m.sent, x509.VerifyOptions{Roots: m.clientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err
}

// isOutsideValidity reports whether err says that a certificate has expired or is not yet valid.
func isOutsideValidity(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.Expired
}
