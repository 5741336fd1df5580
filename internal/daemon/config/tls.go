package config

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"holdfast/internal/daemon/certs"
)

// TLSEnabled reports whether both ports serve TLS.
func (c *Config) TLSEnabled() bool { return c.TLSCert != "" }

// scheme returns the URL scheme of the node's HTTP port.
func (c *Config) scheme() string {
	if c.TLSEnabled() {
		return "https"
	}
	return "http"
}

// CertificateFiles returns the paths of the TLS settings.
func (c *Config) CertificateFiles() certs.Files {
	files := certs.Files{
		Cert: string(c.TLSCert), Key: string(c.TLSKey), CA: string(c.TLSCa), ClientCA: string(c.TLSClientCa),
		Peers: len(c.Peers) > 0,
	}
	if self, listed := c.selfPeer(); listed && len(c.Peers) > 1 {
		files.Host = self.url.parsed().Hostname()
	}
	return files
}

var certificateSettings = map[certs.Part]string{
	certs.Cert: "HOLDFAST_TLS_CERT", certs.Key: "HOLDFAST_TLS_KEY", certs.CA: "HOLDFAST_TLS_CA", certs.ClientCA: "HOLDFAST_TLS_CLIENT_CA",
}

// checkTLS reports incomplete or unusable TLS settings, and URLs with the wrong scheme.
func (s *Settings) checkTLS() {
	switch {
	case !s.Valid("HOLDFAST_TLS_CERT", "HOLDFAST_TLS_KEY", "HOLDFAST_TLS_CA", "HOLDFAST_TLS_CLIENT_CA"):
		return
	case s.TLSCert != "" && s.TLSKey == "":
		s.addProblem("HOLDFAST_TLS_KEY", "is required with HOLDFAST_TLS_CERT")
		return
	case s.TLSKey != "" && s.TLSCert == "":
		s.addProblem("HOLDFAST_TLS_CERT", "is required with HOLDFAST_TLS_KEY")
		return
	case s.TLSClientCa != "" && s.TLSCert == "":
		s.addProblem("HOLDFAST_TLS_CERT", "is required with HOLDFAST_TLS_CLIENT_CA: client certificates need TLS")
		return
	}
	if _, err := certs.Open(s.CertificateFiles(), slog.New(slog.DiscardHandler)); err != nil {
		s.addProblem(TLSSetting(err), "%w", err)
	} else if s.TLSCa != "" && s.TLSCert == "" && !strings.Contains(s.lookup("HOLDFAST_PEERS").displayValue(), "https://") {
		s.addProblem("HOLDFAST_TLS_CA", "only verifies peers, and this node would serve plaintext; unset it, or turn TLS on with HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY")
	}
	s.checkSchemes()
}

// TLSSetting returns the name of the setting that caused an error from package certs.
func TLSSetting(err error) string {
	fault, ok := errors.AsType[*certs.FileError](err)
	if !ok {
		return "HOLDFAST_TLS_CERT"
	}
	return certificateSettings[fault.Part]
}

// checkSchemes reports http URLs for a node that serves TLS, and the reverse. A proxy may use
// either scheme, so an advertised URL is checked only if it has the node's own port.
func (s *Settings) checkSchemes() {
	if self, listed := s.selfPeer(); s.Valid("HOLDFAST_PEERS", "HOLDFAST_NODE") && listed && !strings.HasPrefix(string(self.url), s.scheme()+"://") {
		s.addProblem("HOLDFAST_PEERS", "has %s for this node, which serves %s: %s", self, s.scheme(), s.schemeAdvice())
	}
	if !s.Valid("HOLDFAST_ADVERTISE_HTTP", "HOLDFAST_HTTP_ADDR") {
		return
	}
	_, port := splitAddr(s.HTTPAddr)
	for _, advertised := range s.AdvertiseHTTP {
		if u := advertised.parsed(); u.Port() == fmt.Sprint(port) && !strings.EqualFold(u.Scheme, s.scheme()) {
			s.addProblem("HOLDFAST_ADVERTISE_HTTP", "has %s, whose port serves %s: %s", advertised, s.scheme(), s.schemeAdvice())
			return // a URL derived from HOLDFAST_PEERS is also reported above
		}
	}
}

func (s *Settings) schemeAdvice() string {
	if s.TLSEnabled() {
		return "write https:// there"
	}
	return "write http:// there, or set HOLDFAST_TLS_CERT"
}
