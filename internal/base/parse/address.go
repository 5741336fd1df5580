package parse

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// The default ports.
const (
	NativePort = 7620
	HTTPPort   = 7621
)

const loopback = "127.0.0.1"

var (
	digitsPattern   = regexp.MustCompile(`^\d+$`)
	hostNamePattern = regexp.MustCompile(`^[\w.-]{1,253}$`)

	errAddress = errors.New("is not HOST:PORT, HOST or PORT")
	errPort    = errors.New("has no port from 0 to 65535")
)

// ErrLogin is for an address or a list of addresses that contains an @. A message must not quote
// any part of it, because a password can contain separators.
var ErrLogin = errors.New("has a login (the part before @)")

// IsHost reports whether text is a host name or an IP address without brackets.
func IsHost(text string) bool { return isIP(text) || hostNamePattern.MatchString(text) }

func isIP(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil
}

// ListenAddr returns HOST:PORT for a listener. A bare port means loopback; :PORT means every interface.
func ListenAddr(text string, defaultPort int) (string, error) {
	return parseAddress(text, "", defaultPort)
}

// Addr returns HOST:PORT to connect to. A bare port and :PORT both mean loopback.
func Addr(text string, defaultPort int) (string, error) {
	return parseAddress(text, loopback, defaultPort)
}

func parseAddress(text, emptyHost string, defaultPort int) (string, error) {
	text = strings.TrimPrefix(Trim(text), "tcp://")
	host, port := text, strconv.Itoa(defaultPort)
	colon := strings.LastIndexByte(text, ':')
	switch {
	case text == "" || text == "[]":
		return "", errAddress
	case strings.Contains(text, "://"):
		return "", errors.New("is a URL; write HOST:PORT without a scheme")
	case digitsPattern.MatchString(text):
		host, port = loopback, text
	case colon < 0:
	case isIP(text):
		if isIP(text[:colon]) && digitsPattern.MatchString(text[colon+1:]) {
			return "", errors.New("is ambiguous: put the IPv6 address in brackets, as in [::1]:7620")
		}
	case text[0] == '[' && text[len(text)-1] == ']':
		host = text[1 : len(text)-1]
	default:
		var err error
		if host, port, err = net.SplitHostPort(text); err != nil {
			return "", errAddress
		}
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", errPort
	}
	if (host != "" && !IsHost(host)) || strings.ContainsAny(host, "[]/") {
		return "", errors.New("has a host that is neither an IP address nor a name")
	}
	return net.JoinHostPort(cmp.Or(host, emptyHost), port), nil
}

// URL returns the base URL of an HTTP port, without a trailing slash. Text without a scheme is read by Addr and gets
// defaultScheme. A full URL keeps its standard meaning: http://HOST is port 80.
func URL(text, defaultScheme string) (string, error) {
	text = strings.TrimSuffix(Trim(text), "/")
	if !strings.Contains(text, ":/") {
		addr, err := Addr(text, HTTPPort)
		if err != nil {
			return "", err
		}
		text = (&url.URL{Scheme: defaultScheme, Host: addr}).String()
	}
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || !IsHost(u.Hostname()) {
		return "", errors.New("is not http://HOST[:PORT] or https://HOST[:PORT]")
	}
	if u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
		return "", errors.New("has more than a scheme, a host and a port")
	}
	if _, err := strconv.ParseUint(cmp.Or(u.Port(), "0"), 10, 16); err != nil {
		return "", errPort
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host}).String(), nil
}
