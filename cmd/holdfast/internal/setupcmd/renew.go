package setupcmd

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"holdfast/cmd/holdfast/internal/rollout"
)

// renewCertificates replaces each node's certificate with one for its host, the names that it had,
// and further names. They keep their keys, so that a node has only one file to replace, and never
// sees a certificate that does not match its key.
func renewCertificates(dir string, peers rollout.Peers, ca authority, names []string, now time.Time) error {
	var files []file
	for _, peer := range peers {
		old, err := readNodeCertificate(filepath.Join(dir, peer.Name), ca)
		if err != nil {
			return err
		}
		cert, err := ca.issue(old, slices.Concat([]string{peer.Host}, namesOf(old), names), now)
		if err != nil {
			return err
		}
		files = append(files, file{filepath.Join(peer.Name, nodeCertFile), cert, public})
	}
	return replaceAll(dir, files)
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

func readNodeCertificate(nodeDir string, ca authority) (*x509.Certificate, error) {
	path := filepath.Join(nodeDir, nodeCertFile)
	loaded, err := tls.LoadX509KeyPair(path, filepath.Join(nodeDir, nodeKeyFile))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", nodeDir, err)
	case loaded.Leaf.CheckSignatureFrom(ca.cert) != nil:
		return nil, fmt.Errorf("%s is not from the CA in %s, so the cluster might not trust a new one", path, caCertFile)
	case len(loaded.Certificate) > 1:
		return nil, fmt.Errorf("%s is a chain; renew it where it was issued", path)
	}
	return loaded.Leaf, nil
}
