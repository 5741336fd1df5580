package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"holdfast/cmd/holdfast/internal/session"
	"holdfast/internal/parse"
)

const (
	defaultAddr = "127.0.0.1:7620"
	dialTimeout = 5 * time.Second

	envAddrs         = "HOLDFAST_ADDRS"
	envAuthToken     = "HOLDFAST_AUTH_TOKEN"
	envAuthTokenFile = "HOLDFAST_AUTH_TOKEN_FILE"

	// Most are the node's own settings: beside a node, or in its container, the
	// command reaches it without flags.
	envTLS           = "HOLDFAST_TLS"
	envTLSCA         = "HOLDFAST_TLS_CA"
	envTLSCert       = "HOLDFAST_TLS_CERT"
	envTLSKey        = "HOLDFAST_TLS_KEY"
	envTLSServerName = "HOLDFAST_TLS_SERVER_NAME"
)

// connFlags say which servers are meant and how to reach them.
type connFlags struct {
	getenv func(name string) string

	addrs         string
	http          httpFlags // of commands that use the native port
	authTokenFile string
	tls           bool
	tlsCA         string
	tlsCert       string
	tlsKey        string
	tlsServerName string
}

func (c *connFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&c.addrs, "addr", "", "native `addresses` of the nodes, separated by commas\n(default $HOLDFAST_ADDRS, then "+defaultAddr+")")
	flags.StringVar(&c.authTokenFile, "auth-token-file", "", "`file` with the auth token\n(default $HOLDFAST_AUTH_TOKEN or the file $HOLDFAST_AUTH_TOKEN_FILE)")
	flags.BoolVar(&c.tls, "tls", false, "use TLS; implied by the --tls-... flags\n(default $HOLDFAST_TLS, or whether one of their variables is set)")
	flags.StringVar(&c.tlsCA, "tls-ca", "", "`file` with the CA certificates for verifying the server\n(default $HOLDFAST_TLS_CA, then the system's)")
	flags.StringVar(&c.tlsCert, "tls-cert", "", "`file` with the client certificate, for mutual TLS (default $HOLDFAST_TLS_CERT)")
	flags.StringVar(&c.tlsKey, "tls-key", "", "`file` with the key of the client certificate (default $HOLDFAST_TLS_KEY)")
	flags.StringVar(&c.tlsServerName, "tls-server-name", "", "`name` in the server's certificate\n(default $HOLDFAST_TLS_SERVER_NAME, then the host in its address)")
}

// target is where requests go, all flags and variables considered.
type target struct {
	addrs        []string
	session      session.Config
	undiscovered []*pingResult // HTTP addresses whose native port was not found
}

// target resolves the flags. owner is the label that the server shows, "" for
// the default one.
func (a *app) target(owner string) (*target, error) {
	cfg, err := a.sessionConfig(owner)
	if err != nil {
		return nil, err
	}
	t := &target{session: cfg}
	if native, http := a.addressLists(&a.conn.http); native != "" {
		t.addrs, err = parseAddrs(native)
	} else {
		err = t.discoverNative(http)
	}
	return t, err
}

// sessionConfig reads the credentials once: their files may be pipes.
func (a *app) sessionConfig(owner string) (session.Config, error) {
	cfg, err := a.credentials()
	cfg.Owner = cmp.Or(owner, defaultOwner())
	return cfg, err
}

func (a *app) readCredentials() (cfg session.Config, err error) {
	cfg = session.Config{Software: software(), Timeout: dialTimeout}
	if cfg.AuthToken, err = a.authToken(); err == nil {
		cfg.TLS, err = a.conn.tlsConfig()
	}
	return cfg, err
}

var errPortZero = errors.New("has port 0, which is only for listeners")

// parseAddrs reads a list of native addresses.
func parseAddrs(list string) ([]string, error) {
	var addrs []string
	for _, entry := range parse.List(list) {
		if strings.HasPrefix(entry, "http://") || strings.HasPrefix(entry, "https://") {
			return nil, fmt.Errorf("address %q is a URL: pass it with --http or %s", entry, envHTTPAddrs)
		}
		addr, err := parse.Addr(entry, parse.NativePort)
		if strings.HasSuffix(addr, ":0") {
			err = errPortZero
		}
		if err != nil {
			return nil, fmt.Errorf("address %q %w", entry, err)
		}
		if !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("the address list %q is empty", list)
	}
	return addrs, nil
}

// authToken returns "" if none is configured.
func (a *app) authToken() (string, error) {
	file, literal := a.conn.authTokenFile, a.setting(envAuthToken)
	if file != "" {
		return readToken(file)
	}
	file = a.setting(envAuthTokenFile)
	if file == "" {
		return literal, nil
	}
	if literal != "" {
		return "", fmt.Errorf("%s and %s are both set: unset one", envAuthToken, envAuthTokenFile)
	}
	return readToken(file)
}

func readToken(file string) (string, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("read auth token: %w", err)
	}
	token := parse.Secret(content)
	if token == "" {
		return "", fmt.Errorf("read auth token: %s is empty", file)
	}
	return token, nil
}

// withVariables returns the TLS flags, and for those that are not given their
// variables. A certificate and its key come from the same place.
func (c connFlags) withVariables() (connFlags, error) {
	if value := c.getenv(envTLS); value != "" {
		on, err := parse.Bool(value)
		if err != nil {
			return c, fmt.Errorf("%s: %q %w", envTLS, value, err)
		}
		c.tls = c.tls || on
	}
	c.tlsCA = cmp.Or(c.tlsCA, c.getenv(envTLSCA))
	c.tlsServerName = cmp.Or(c.tlsServerName, c.getenv(envTLSServerName))
	if c.tlsCert == "" && c.tlsKey == "" {
		c.tlsCert, c.tlsKey = c.getenv(envTLSCert), c.getenv(envTLSKey)
	}
	return c, nil
}

// tlsConfig returns nil for plain TCP.
func (c *connFlags) tlsConfig() (*tls.Config, error) {
	all, err := c.withVariables()
	if err != nil {
		return nil, err
	}
	return all.makeTLSConfig()
}

func (c *connFlags) makeTLSConfig() (*tls.Config, error) {
	if !c.tls && c.tlsCA == "" && c.tlsCert == "" && c.tlsKey == "" && c.tlsServerName == "" {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: c.tlsServerName}
	if c.tlsCA != "" {
		pem, err := os.ReadFile(c.tlsCA)
		if err != nil {
			return nil, fmt.Errorf("--tls-ca: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM([]byte(parse.Text(pem))) {
			return nil, fmt.Errorf("--tls-ca: %s holds no PEM certificate", c.tlsCA)
		}
	}
	if (c.tlsCert == "") != (c.tlsKey == "") {
		return nil, errors.New("--tls-cert and --tls-key: give both or neither")
	}
	if c.tlsCert != "" {
		certificate, err := loadKeyPair(c.tlsCert, c.tlsKey)
		if err != nil {
			return nil, fmt.Errorf("--tls-cert and --tls-key: %w", err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}

func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := os.ReadFile(certFile)
	key, keyErr := os.ReadFile(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair([]byte(parse.Text(cert)), []byte(parse.Text(key)))
}

// defaultOwner is like the one of package client.
func defaultOwner() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return fmt.Sprintf("%s/holdfast:%d", host, os.Getpid())
}
