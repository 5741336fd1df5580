// Package connenv reads the environment variables that say where a cluster is and how to
// authenticate to it. The CLI and client.NewFromEnv share it, so that they agree.
package connenv

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/base/parse"
)

// Names of the variables. Most of those for the auth token and TLS are also a node's own settings,
// so a program beside a node, or in its container, reaches it without more configuration.
const (
	Addrs         = "HOLDFAST_ADDRS"
	Addr          = "HOLDFAST_ADDR" // a common misspelling of Addrs, which the CLI reads as a last resort
	HTTPAddrs     = "HOLDFAST_HTTP_ADDRS"
	AuthToken     = "HOLDFAST_AUTH_TOKEN"
	AuthTokenFile = "HOLDFAST_AUTH_TOKEN_FILE"
	Proxy         = "HOLDFAST_PROXY" // this and the next two only in the CLI
	Headers       = "HOLDFAST_HEADERS"
	HeadersFile   = "HOLDFAST_HEADERS_FILE"
	TLSOn         = "HOLDFAST_TLS"
	TLSCA         = "HOLDFAST_TLS_CA"
	TLSCert       = "HOLDFAST_TLS_CERT"
	TLSKey        = "HOLDFAST_TLS_KEY"
	TLSServerName = "HOLDFAST_TLS_SERVER_NAME"
)

// DefaultAddr is the native address of a node without configuration.
const DefaultAddr = "127.0.0.1:7620"

// Getenv returns a variable without surrounding white space, or "" if it is not set.
type Getenv func(name string) string

// ErrPortZero means that an address to connect to has port 0. Its text follows the address in a
// message.
var ErrPortZero = errors.New("has port 0, which is only for listeners")

// ErrURL means that a URL was given as a native address. Its text follows the address in a message.
var ErrURL = errors.New("is a URL")

// IsURL reports whether an entry of an address list is an HTTP or HTTPS URL.
func IsURL(entry string) bool {
	scheme, _, _ := strings.Cut(strings.ToLower(entry), "//")
	return scheme == "http:" || scheme == "https:"
}

// ParseAddrs reads a list of native addresses.
func ParseAddrs(list string) ([]string, error) {
	if strings.Contains(list, "@") {
		return nil, fmt.Errorf("an address %w: write it as HOST:PORT, and give an auth token separately", parse.ErrLogin)
	}
	var addrs []string
	for _, entry := range parse.List(list) {
		addr, err := parse.Addr(entry, parse.NativePort)
		switch {
		case IsURL(entry):
			err = ErrURL
		case strings.HasSuffix(addr, ":0"):
			err = ErrPortZero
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
