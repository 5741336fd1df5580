package client

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"

	"holdfast/internal/base/parse"
	"holdfast/internal/clientside/connenv"
)

// NewFromEnv is New with the environment variables of the holdfast command:
//
//	HOLDFAST_ADDRS                                     the nodes, separated by commas; default 127.0.0.1:7620
//	HOLDFAST_AUTH_TOKEN or HOLDFAST_AUTH_TOKEN_FILE    the auth token
//	HOLDFAST_TLS, _CA, _CERT, _KEY and _SERVER_NAME    TLS; any of them turns it on
//
// Files are read as UTF-8, with or without a byte order mark.
// The token file, the client certificate and its key are read again for each connection, so that
// they can be replaced. While they are unusable, the last good ones stay in use.
// WithAuthToken, WithAuthTokenFunc and WithTLS override their variables.
//
// If it uses the default address although HOLDFAST_ADDRS is set but empty, or a variable such as
// HOLDFAST_URL is set, it logs a warning to the logger of WithLogger, or else to slog.Default.
func NewFromEnv(opts ...Option) (*Client, error) {
	addrs, fromEnv, err := readEnv(opts)
	if err != nil {
		return nil, fmt.Errorf("holdfast client: %w", err)
	}
	return New(addrs, append(fromEnv, opts...)...)
}

// readEnv reads the variables that opts do not override.
func readEnv(opts []Option) (addrs []string, fromEnv []Option, err error) {
	getenv := func(name string) string { return parse.Trim(os.Getenv(name)) }
	for _, other := range []string{connenv.HTTPAddrs, connenv.Addr} { // the CLI would use these, and the default could be another cluster
		if getenv(other) != "" && getenv(connenv.Addrs) == "" {
			return nil, nil, fmt.Errorf("%s: not set, and this client does not read %s", connenv.Addrs, other)
		}
	}
	if addrs, err = connenv.ParseAddrs(cmp.Or(getenv(connenv.Addrs), connenv.DefaultAddr)); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", connenv.Addrs, err)
	}
	var cfg config
	for _, opt := range opts {
		opt(&cfg)
	}
	if getenv(connenv.Addrs) == "" {
		for _, warning := range connenv.FallbackWarnings(os.LookupEnv) {
			cmp.Or(cfg.log, slog.Default()).Warn("holdfast client: " + warning)
		}
	}
	if cfg.authToken == nil {
		cfg.authToken, err = connenv.Token(getenv, connenv.UTF8)
	}
	if cfg.tls == nil && err == nil {
		cfg.tls, err = connenv.TLSFlags{}.Config(getenv, connenv.UTF8)
	}
	return addrs, []Option{WithAuthTokenFunc(cfg.authToken), WithTLS(cfg.tls)}, err
}
