package connenv

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"holdfast/internal/base/parse"
)

// TLSFlags are the CLI's TLS flags. An unset flag falls back to its environment variable.
type TLSFlags struct {
	On                        bool
	CA, Cert, Key, ServerName string
}

// Config returns the TLS configuration, or nil for plain TCP. An error names the flag or variable
// that caused it. The client certificate and its key are read again for each handshake.
func (f TLSFlags) Config(getenv Getenv, decode Decoder) (*tls.Config, error) {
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
	if config.RootCAs, err = loadCAs(f.CA, decode); err != nil {
		return nil, fmt.Errorf("%s: %w", caSource, err)
	}
	if f.Cert == "" && f.Key == "" {
		return config, nil
	}
	pair, err := loadKeyPair(f.Cert, f.Key, decode)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", pairSource, err)
	}
	config.GetClientCertificate = pair.forHandshake // there is no session cache, so each connection calls it
	return config, nil
}

// loadCAs reads the CA certificates in file. If file is "", it returns nil, which means the
// system's CAs.
func loadCAs(file string, decode Decoder) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	pem := []byte(decode(content))
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, cmp.Or(parse.CertificateFile.Mismatch(file, pem), fmt.Errorf("%s holds no PEM certificate in UTF-8", file))
	}
	return pool, nil
}
