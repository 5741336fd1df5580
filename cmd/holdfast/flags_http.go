package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cmd/holdfast/internal/session"
	"holdfast/internal/connenv"
	"holdfast/internal/errno"
	"holdfast/internal/httpapi"
	"holdfast/internal/parse"
)

const (
	defaultHTTPAddr = "127.0.0.1:7621"

	envHTTPAddrs = connenv.HTTPAddrs
)

// httpFlags holds --http, the addresses of the nodes' HTTP ports.
type httpFlags struct {
	addrs string
	local bool // --local, for the commands that have it
}

func (f *httpFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.addrs, "http", "", "HTTP `addresses` of the nodes, separated by commas\n(default $"+envHTTPAddrs+", or discovered from the native addresses)")
}

// newAPIClient returns a client for the HTTP port. activeTimeout is how long it retries while nodes
// respond but none is active.
func (a *app) newAPIClient(f *httpFlags, activeTimeout time.Duration) (*httpapi.Client, error) {
	return a.newAPIClientContext(context.Background(), f, activeTimeout)
}

// newAPIClientContext is newAPIClient with a context that limits port discovery.
func (a *app) newAPIClientContext(ctx context.Context, f *httpFlags, activeTimeout time.Duration) (*httpapi.Client, error) {
	cfg, err := a.sessionConfig("")
	if err != nil {
		return nil, err
	}
	route, err := a.route(f)
	if err != nil {
		return nil, err
	}
	bases, err := a.httpBaseURLs(ctx, f, cfg)
	if err != nil {
		return nil, err
	}
	creds, _ := a.loadCredentials() // sessionConfig has checked them
	return httpapi.New(httpapi.Config{Bases: bases, TLS: cfg.TLS, AuthToken: creds.authToken, Software: cfg.Software, Route: route, ActiveTimeout: activeTimeout}), nil
}

// httpBaseURLs returns the configured HTTP addresses, or discovers them from the native addresses.
func (a *app) httpBaseURLs(ctx context.Context, f *httpFlags, cfg session.Config) ([]*url.URL, error) {
	native, list := a.addressLists(f)
	if list != "" || isURLList(native) {
		return parseHTTPAddrs(cmp.Or(list, native), cfg.TLS != nil)
	}
	return discoverHTTP(ctx, native, cfg, f.local)
}

// parseHTTPAddrs parses a list of URLs or addresses. An address without a scheme uses https if
// secure is set, and the node's default HTTP port if it has no port.
func parseHTTPAddrs(list string, secure bool) ([]*url.URL, error) {
	if strings.Contains(list, "@") { // not quoted, because of the password
		return nil, errors.New("an HTTP address has a login: give it as an Authorization header in --headers-file")
	}
	var bases []*url.URL
	for _, entry := range parse.List(list) {
		base, err := parseHTTPAddr(entry, secure)
		if err != nil {
			return nil, fmt.Errorf("HTTP address %q %w", entry, err)
		}
		if !slices.ContainsFunc(bases, func(other *url.URL) bool { return *other == *base }) {
			bases = append(bases, base)
		}
	}
	if len(bases) == 0 {
		return nil, fmt.Errorf("the HTTP address list %q is empty", list)
	}
	return bases, nil
}

// basePathPattern splits an address from the HOLDFAST_BASE_PATH that follows it.
var basePathPattern = regexp.MustCompile(`^((?:\w+://)?[^/]*[^/:])((?:/[\w.~-]+)+)/?$`)

func parseHTTPAddr(s string, secure bool) (*url.URL, error) {
	scheme := "http"
	if secure {
		scheme = "https"
	}
	var path string
	if m := basePathPattern.FindStringSubmatch(s); m != nil {
		s, path = m[1], m[2]
	}
	text, err := parse.URL(s, scheme)
	if err != nil {
		return nil, err
	}
	base, err := url.Parse(text + path)
	switch {
	case err != nil:
		return nil, err
	case secure && base.Scheme == "http":
		return nil, errors.New("is plain HTTP, but the --tls flags ask for https")
	case base.Port() == "0":
		return nil, connenv.ErrPortZero
	case base.Port() == "":
		base.Host += map[string]string{"http": ":80", "https": ":443"}[base.Scheme]
	}
	return base, nil
}

// explainHTTPError adds advice or an exit code to an error from the HTTP API.
func explainHTTPError(err error) error {
	var refused *httpapi.Problem
	var noActive *httpapi.NoActiveError
	switch {
	case errors.As(err, &noActive) && noActive.AnyResponded:
		return exitWith(exitNoActive, err)
	case errno.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w\n%s", err, adviceNoHTTP)
	case errors.As(err, &refused) && refused.Code == "unauthenticated" && !refused.NeedsCertificate:
		return needsTokenError{err}
	case errors.As(err, &refused) && refused.Code == "not-allowed":
		return adviseOnDenial(err)
	}
	return explainHTTPSError(err)
}

// explainHTTPSError adds advice to an error that concerns TLS at an HTTP port.
func explainHTTPSError(err error) error {
	switch refused, _ := errors.AsType[*httpapi.Problem](err); {
	case refused != nil && refused.NeedsCertificate:
		return fmt.Errorf("%w\n%s", err, adviceClientCert)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w\n%s", err, adviceNoTLS)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w\n%s", err, adviceUnknownCA)
	}
	return err
}

const (
	adviceNoHTTP     = "Check the address. In a cluster another node may be active: list all nodes in --http or " + envHTTPAddrs + "."
	adviceClientCert = "Pass a client certificate with --tls-cert and --tls-key."
	adviceNoTLS      = "That port does not use TLS: omit the --tls flags and use http://."
	adviceUnknownCA  = "Pass the CA certificate with --tls-ca or " + connenv.TLSCA + "."
)
