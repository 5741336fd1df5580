package setupcmd

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// renewCertificates replaces the certificate in each node's folder, once all have been issued and
// written. They keep their keys, so that a node has only one file to replace, and never sees a
// certificate that does not match its key.
func renewCertificates(dir string, now time.Time) (nodes []node, expiry time.Time, err error) {
	ca, err := readAuthority(dir, now)
	if err != nil {
		return nil, expiry, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, expiry, err
	}
	var drafts []file
	for _, entry := range entries {
		if !isNodeFolder(filepath.Join(dir, entry.Name())) {
			continue
		}
		old, host, err := readNodeCertificate(filepath.Join(dir, entry.Name()), ca)
		if err != nil {
			return nil, expiry, err
		}
		cert, err := ca.issue(old, now)
		if err != nil {
			return nil, expiry, err
		}
		nodes = append(nodes, node{entry.Name(), host})
		drafts = append(drafts, file{filepath.Join(entry.Name(), ".renew-"+rand.Text()), cert, public})
	}
	if len(nodes) == 0 {
		return nil, expiry, fmt.Errorf("no folder in %s has a node's %s and %s", dir, nodeCertFile, nodeKeyFile)
	}
	if err := createAll(dir, drafts); err != nil {
		return nil, expiry, err
	}
	defer removeAll(dir, drafts)
	for i, n := range nodes {
		if err := os.Rename(filepath.Join(dir, drafts[i].path), filepath.Join(dir, n.name, nodeCertFile)); err != nil {
			return nil, expiry, err
		}
	}
	return nodes, ca.nodeExpiry(now), nil
}

// isNodeFolder reports whether path has either half of a node's key pair. A node that lacks the
// other half must be an error, or its certificate would expire unnoticed.
func isNodeFolder(path string) bool {
	_, certErr := os.Stat(filepath.Join(path, nodeCertFile))
	_, keyErr := os.Stat(filepath.Join(path, nodeKeyFile))
	return certErr == nil || keyErr == nil || os.IsPermission(certErr)
}

func readAuthority(dir string, now time.Time) (authority, error) {
	loaded, err := tls.LoadX509KeyPair(filepath.Join(dir, caCertFile), filepath.Join(dir, caKeyFile))
	if err != nil {
		return authority{}, fmt.Errorf("DIR must be a cluster's folder, with its %s and %s: %w", caCertFile, caKeyFile, err)
	}
	if cert := loaded.Leaf; now.After(cert.NotAfter) || now.Before(cert.NotBefore) {
		return authority{}, fmt.Errorf("the CA is valid only from %s to %s; correct this machine's clock, or change the CA",
			cert.NotBefore.Format(time.DateOnly), cert.NotAfter.Format(time.DateOnly))
	}
	return authority{loaded.Leaf, loaded.PrivateKey}, nil
}

// readNodeCertificate returns the certificate in a node's folder, and the first host that it names.
func readNodeCertificate(nodeDir string, ca authority) (cert *x509.Certificate, host string, err error) {
	path := filepath.Join(nodeDir, nodeCertFile)
	loaded, err := tls.LoadX509KeyPair(path, filepath.Join(nodeDir, nodeKeyFile))
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", nodeDir, err)
	}
	cert = loaded.Leaf
	switch {
	case cert.CheckSignatureFrom(ca.cert) != nil:
		return nil, "", fmt.Errorf("%s is not from the CA in %s, so the cluster might not trust a new one", path, caCertFile)
	case len(loaded.Certificate) > 1:
		return nil, "", fmt.Errorf("%s is a chain; renew it where it was issued", path)
	case len(cert.DNSNames) > 0:
		return cert, cert.DNSNames[0], nil
	case len(cert.IPAddresses) > 0:
		return cert, cert.IPAddresses[0].String(), nil
	}
	return nil, "", fmt.Errorf("%s names no host", path)
}
