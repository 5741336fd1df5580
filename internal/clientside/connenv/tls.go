package connenv

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"holdfast/internal/base/parse"
)

// ErrClearText means that TLS was used only because of the auth token, and that the node has none.
var ErrClearText = errors.New("this port does not use TLS, so the auth token would be sent in clear text")

// What follows ErrClearText in a message: for a client that reads the environment, and for one that does not.
const (
	AllowByVariable = "to allow that, set " + TLSOn + "=false"
	AllowByOption   = "to allow that, pass client.WithoutTLS()"
)

// TLS says which connections use TLS. Its zero value is the default: see For.
type TLS struct {
	Config *tls.Config // if not nil, all do
	Off    bool        // otherwise, if set, none does
}

// For returns the configuration for a connection that sends authToken to host, or nil for plain TCP.
// By default a token leaves the machine only over TLS.
func (t TLS) For(host, authToken string) *tls.Config {
	if t.Config == nil && !t.Off && authToken != "" && !IsLoopback(host) {
		return &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return t.Config
}

// IsLoopback reports whether host is this machine whatever DNS says.
func IsLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// TLSFlags are the CLI's TLS flags. An unset flag falls back to its environment variable.
type TLSFlags struct {
	Switch                    string // a value as for TLSOn
	CA, Cert, Key, ServerName string
}

// Read returns the TLS settings. An error names the flag or variable that caused it. The client
// certificate and its key are read again for each handshake.
func (f TLSFlags) Read(getenv Getenv, decode Decoder) (t TLS, err error) {
	source, on := "--tls", false
	if f.Switch == "" {
		f.Switch, source = getenv(TLSOn), TLSOn
	}
	if f.Switch != "" {
		if on, err = parse.Bool(f.Switch); err != nil {
			return t, fmt.Errorf("%s: %q %w", source, f.Switch, err)
		}
		t.Off = !on
	}
	t.Config, err = f.config(on, getenv, decode)
	return t, err
}

// config returns nil unless TLS is switched on, or a file or a server name is given.
func (f TLSFlags) config(on bool, getenv Getenv, decode Decoder) (*tls.Config, error) {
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
	if !on && f.CA+f.Cert+f.Key+f.ServerName == "" {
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
