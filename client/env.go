package client

import (
	"fmt"
	"os"
	"slices"

	"holdfast/internal/base/parse"
	"holdfast/internal/clientside/connenv"
)

// NewFromEnv is New with the environment variables of the holdfast command:
//
//	HOLDFAST_ADDRS                                     the nodes, separated by commas; default 127.0.0.1:7620
//	HOLDFAST_AUTH_TOKEN or HOLDFAST_AUTH_TOKEN_FILE    the auth token
//	HOLDFAST_TLS, _CA, _CERT, _KEY and _SERVER_NAME    TLS; any of them turns it on, and HOLDFAST_TLS=false off
//
// Files are read as UTF-8, with or without a byte order mark.
// The token file, the client certificate and its key are read again for each connection, so that
// they can be replaced. While they are unusable, the last good ones stay in use.
// WithAuthToken, WithAuthTokenFunc, WithTLS and WithoutTLS override their variables.
//
// It fails instead of using the default address if HOLDFAST_ADDRS is set but empty, or if a lookalike
// such as HOLDFAST_URL is set.
func NewFromEnv(opts ...Option) (*Client, error) {
	addrs, err := addrsFromEnv()
	var credentials Option
	if err == nil {
		credentials, err = credentialsFromEnv(opts)
	}
	if err != nil {
		return nil, fmt.Errorf("holdfast client: %w", err)
	}
	return New(addrs, slices.Concat(opts, []Option{credentials})...)
}

func getenv(name string) string { return parse.Trim(os.Getenv(name)) }

func addrsFromEnv() ([]string, error) {
	if list := getenv(connenv.Addrs); list != "" {
		addrs, err := connenv.ParseAddrs(list)
		if err != nil {
			err = fmt.Errorf("%s: %w", connenv.Addrs, err)
		}
		return addrs, err
	}
	for _, other := range []string{connenv.HTTPAddrs, connenv.Addr} { // the CLI would use these, and the default could be another cluster
		if getenv(other) != "" {
			return nil, fmt.Errorf("%s: not set, and this client does not read %s", connenv.Addrs, other)
		}
	}
	return []string{connenv.DefaultAddr}, connenv.CheckFallback(os.LookupEnv)
}

// credentialsFromEnv returns an option that completes opts with the auth token and TLS. It reads only
// the variables that opts do not override.
func credentialsFromEnv(opts []Option) (_ Option, err error) {
	var cfg config
	for _, opt := range opts {
		opt(&cfg)
	}
	if cfg.authToken == nil {
		cfg.authToken, err = connenv.Token(getenv, connenv.UTF8)
	}
	if cfg.tls == (connenv.TLS{}) && err == nil {
		cfg.tls, err = connenv.TLSFlags{}.Read(getenv, connenv.UTF8)
	}
	return func(c *config) {
		c.authToken, c.tls = cfg.authToken, cfg.tls
		c.tlsOff = connenv.AllowByVariable
	}, err
}
