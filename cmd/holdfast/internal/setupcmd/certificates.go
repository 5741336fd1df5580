package setupcmd

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"slices"
	"time"

	"holdfast/cmd/holdfast/internal/rollout"
)

const (
	caYears   = 10
	nodeYears = 1
	// A certificate starts in the past, for machines whose clocks are behind this one's.
	backdating = time.Hour
)

// pair is a certificate and its key, in PEM.
type pair struct{ cert, key string }

// authority is a CA that can sign.
type authority struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
}

func newAuthority(now time.Time) (authority, pair, error) {
	key, keyPEM, err := newKey()
	if err != nil {
		return authority{}, pair{}, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "Holdfast CA " + rand.Text()[:8]}, // a trust store may hold several
		NotBefore:             now.Add(-backdating),
		NotAfter:              now.AddDate(caYears, 0, 0),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return authority{}, pair{}, err
	}
	cert, err := x509.ParseCertificate(der)
	return authority{cert, key}, pair{encode("CERTIFICATE", der), keyPEM}, err
}

// newNodePair returns a key and a certificate for the node's host and for further names.
func (ca authority) newNodePair(n rollout.Peer, names []string, now time.Time) (pair, error) {
	key, keyPEM, err := newKey()
	if err != nil {
		return pair{}, err
	}
	identity := &x509.Certificate{Subject: pkix.Name{CommonName: n.Name}, PublicKey: key.Public()}
	cert, err := ca.issue(identity, append([]string{n.Host}, names...), now)
	return pair{cert, keyPEM}, err
}

// namesOf returns the DNS names and IP addresses that a certificate is valid for.
func namesOf(cert *x509.Certificate) []string {
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// issue returns a node certificate for names, with the subject and the public key of identity.
func (ca authority) issue(identity *x509.Certificate, names []string, now time.Time) (string, error) {
	template := &x509.Certificate{
		Subject:   identity.Subject,
		NotBefore: now.Add(-backdating),
		NotAfter:  ca.nodeExpiry(now),
		KeyUsage:  x509.KeyUsageDigitalSignature,
		// With mutual TLS, a node also presents its certificate as a client of its peers.
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	for i, name := range names {
		switch ip := net.ParseIP(name); {
		case slices.Contains(names[:i], name):
		case ip != nil:
			template.IPAddresses = append(template.IPAddresses, ip)
		default:
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.cert, identity.PublicKey, ca.key)
	return encode("CERTIFICATE", der), err
}

// nodeExpiry returns when a node certificate that is issued now ends. It cannot outlast the CA.
func (ca authority) nodeExpiry(now time.Time) time.Time {
	if expiry := now.AddDate(nodeYears, 0, 0); expiry.Before(ca.cert.NotAfter) {
		return expiry
	}
	return ca.cert.NotAfter
}

func newKey() (key *ecdsa.PrivateKey, keyPEM string, err error) {
	key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return key, encode("PRIVATE KEY", der), err
}

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}
