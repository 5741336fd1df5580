package connenv

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"

	"holdfast/internal/parse"
)

// TLSFlags are the CLI's TLS flags. An unset flag falls back to its environment variable.
type TLSFlags struct {
	On                        bool
	CA, Cert, Key, ServerName string
}

// Config returns the TLS configuration, or nil for plain TCP. An error names the flag or variable
// that caused it.
func (f TLSFlags) Config(getenv Getenv) (*tls.Config, error) {
	if value := getenv(TLSOn); value != "" {
		on, err := parse.Bool(value)
		if err != nil {
			return nil, fmt.Errorf("%s: %q %w", TLSOn, value, err)
		}
		f.On = f.On || on
	}
	caSource, pairSource := "--tls-ca", "--tls-cert and --tls-key"
	if f.CA == "" {
		f.CA, caSource = getenv(TLSCA), TLSCA
	}
	if f.Cert == "" && f.Key == "" { // never mix a flag and a variable for the pair
		f.Cert = getenv(TLSCert)
		f.Key = getenv(TLSKey)
		pairSource = TLSCert + " and " + TLSKey
	}
	f.ServerName = cmp.Or(f.ServerName, getenv(TLSServerName))
	if f == (TLSFlags{}) {
		return nil, nil
	}
	for source, paths := range map[string]string{caSource: f.CA, pairSource: f.Cert + f.Key} {
		if strings.Contains(paths, "-----BEGIN ") { // an error about the file would print a private key
			return nil, fmt.Errorf("%s: PEM text in place of a path; put it in a file", source)
		}
	}

	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: f.ServerName}
	var err error
	if config.RootCAs, err = loadCAs(f.CA); err != nil {
		return nil, fmt.Errorf("%s: %w", caSource, err)
	}
	if config.Certificates, err = loadKeyPair(f.Cert, f.Key); err != nil {
		return nil, fmt.Errorf("%s: %w", pairSource, err)
	}
	return config, nil
}

// loadCAs reads the CA certificates in file. If file is "", it returns nil, which means the
// system's CAs.
func loadCAs(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(parse.Text(pem))) {
		return nil, cmp.Or(parse.CertificateFile.Mismatch(file, pem), fmt.Errorf("%s holds no PEM certificate", file))
	}
	return pool, nil
}

func loadKeyPair(certFile, keyFile string) ([]tls.Certificate, error) {
	switch {
	case certFile == "" && keyFile == "":
		return nil, nil
	case certFile == "" || keyFile == "":
		return nil, errors.New("give both or neither")
	}
	cert, certErr := os.ReadFile(certFile)
	key, keyErr := ReadSecretFile(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair([]byte(parse.Text(cert)), []byte(parse.Text(key)))
	if err != nil && certFile != keyFile { // one file for both is of either kind
		err = cmp.Or(parse.CertificateFile.Mismatch(certFile, cert), err)
	}
	if err != nil {
		return nil, cmp.Or(parse.KeyFile.Mismatch(keyFile, key), err)
	}
	return []tls.Certificate{pair}, nil
}
