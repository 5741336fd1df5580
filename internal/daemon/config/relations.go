package config

import (
	"net"
	"os"
	"regexp"
	"strings"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/base/parse"
)

// checkRelations reports settings that conflict with each other. It skips those that are invalid by
// themselves.
func (s *Settings) checkRelations() {
	if s.Valid("HOLDFAST_DEFAULT_LEASE", "HOLDFAST_MAX_LEASE") && s.DefaultLease > s.MaxLease {
		s.addProblem("HOLDFAST_DEFAULT_LEASE", "%s is longer than HOLDFAST_MAX_LEASE (%s)", s.DefaultLease, s.MaxLease)
	}
	if s.Valid("HOLDFAST_DRAIN_DELAY", "HOLDFAST_STOP_TIMEOUT") && s.DrainDelay >= s.StopTimeout {
		s.addProblem("HOLDFAST_DRAIN_DELAY", "%s is not shorter than HOLDFAST_STOP_TIMEOUT (%s)", s.DrainDelay, s.StopTimeout)
	}
	if s.Valid("HOLDFAST_NATIVE_ADDR", "HOLDFAST_HTTP_ADDR") && listenersConflict(s.NativeAddr, s.HTTPAddr) {
		s.addProblem("HOLDFAST_HTTP_ADDR", "%s conflicts with HOLDFAST_NATIVE_ADDR (%s)", s.HTTPAddr, s.NativeAddr)
	}
	if s.Valid("HOLDFAST_REATTACH_GRACE") && s.ReattachGrace.Duration() < time.Second {
		s.addWarning("HOLDFAST_REATTACH_GRACE", "clients count %s as 1s, so a lock that is bound to a connection can pass on "+
			"before its holder notices the loss: set at least 1s, or use fencing tokens", s.ReattachGrace)
	}
	s.checkSecretsAreNotPaths()
	s.checkShellSyntax()
	s.checkTokens()
	s.checkAnonymous()
	if s.Valid("HOLDFAST_OWNER_ONLY", "HOLDFAST_TOKENS_FILE") && s.IsSet("HOLDFAST_OWNER_ONLY") && s.OwnerOnly == "true" && s.TokensFile == "" {
		s.addProblem("HOLDFAST_OWNER_ONLY", "requires HOLDFAST_TOKENS_FILE, which gives clients their identities")
	}
	s.checkDefaultPort("HOLDFAST_ADVERTISE_NATIVE", string(s.NativeAddr), parse.NativePort)
	s.checkDefaultPort("HOLDFAST_ADVERTISE_HTTP", string(s.HTTPAddr), parse.HTTPPort)
	s.checkDefaultPort("HOLDFAST_PEERS", string(s.HTTPAddr), parse.HTTPPort)
	s.checkHistory()
	s.checkTLS()
	s.checkCluster()
	if onWindows {
		s.refuseStorage()
	} else {
		s.checkStorage()
		s.checkRaft()
	}
}

// listenersConflict reports whether the two listen addresses overlap.
func listenersConflict(a nativeAddr, b httpAddr) bool {
	hostA, portA := splitAddr(a)
	hostB, portB := splitAddr(b)
	return portA != 0 && portA == portB && (hostA == hostB || isWildcard(hostA) || isWildcard(hostB))
}

var trailingPortPattern = regexp.MustCompile(`(^|=)\d+$|(^|[^:]):\d+/*$`)

// checkDefaultPort rejects an address without a port if the node listens on a non-default port.
// Either port could be meant, and peers that dial the wrong one would all become active.
func (s *Settings) checkDefaultPort(name, listen string, defaultPort int) {
	_, port := splitAddr(listen)
	if !s.Valid(name) || listen == "" || port == defaultPort {
		return
	}
	for _, entry := range parse.Entries(s.lookup(name).rawText) {
		isFullURL := name != "HOLDFAST_PEERS" && strings.Contains(entry, "://") // a full URL implies port 80 or 443
		if !isFullURL && !trailingPortPattern.MatchString(entry) {
			s.addProblem(name, "%q needs a port, because this node listens on %d and the default is %d", entry, port, defaultPort)
			return
		}
	}
}

// checkSecretsAreNotPaths reports if NAME has what was meant for NAME_FILE, which makes a secret that
// is easy to guess, or if NAME_FILE has what was meant for --config.
func (s *Settings) checkSecretsAreNotPaths() {
	for _, st := range s.settings {
		if !st.isSecret() {
			continue
		}
		if _, err := os.Stat(st.rawText); err == nil {
			s.refuseAtStart(st.name, "is the path of a file, and that path itself would be the secret; to read the file, set %s_FILE", st.name)
		}
		if st.valid && st.file != "" && parse.KindOf([]byte(st.rawText)) == parse.ConfigFile {
			s.addWarning(st.name, "%s looks like %s, and its whole line is used as the secret", st.file, parse.ConfigFile)
		}
	}
}

func (s *Settings) checkTokens() {
	if !s.Valid("HOLDFAST_TOKENS_FILE") {
		return
	}
	tokens, err := s.Tokens()
	if err == nil && !s.sources.reloading { // a running node refuses only the single token, so that revocations still apply
		err = CheckSingleToken(tokens)
	}
	if err != nil {
		s.addProblem("HOLDFAST_TOKENS_FILE", "%w", err)
	} else if len(tokens) == 0 && s.TokensFile != "" {
		s.addWarning("HOLDFAST_TOKENS_FILE", "%s has no tokens, so every client is denied", s.TokensFile)
	}
	if err == nil && auth.LooksGenerated(string(s.AuthToken)) {
		s.refuseAtStart("HOLDFAST_AUTH_TOKEN", GeneratedTokenWarning)
	}
	for _, t := range tokens {
		for _, warning := range auth.PrefixWarnings(t.Prefixes) {
			s.addWarning("HOLDFAST_TOKENS_FILE", "token %q: %s", t.Name, warning)
		}
	}
}

// checkAnonymous refuses to let other machines in without authentication, unless the operator has chosen that.
func (s *Settings) checkAnonymous() {
	access := []string{"HOLDFAST_AUTH_TOKEN", "HOLDFAST_TOKENS_FILE", "HOLDFAST_TLS_CLIENT_CA", "HOLDFAST_ALLOW_ANONYMOUS"}
	if !s.Valid(access...) || s.AuthEnabled() || s.TLSClientCa != "" || s.AllowAnonymous == "true" {
		return
	}
	for _, name := range []string{"HOLDFAST_NATIVE_ADDR", "HOLDFAST_HTTP_ADDR"} {
		if st := s.lookup(name); st.valid && !resolvesToLoopback(st.value.String()) {
			s.addProblem(name, "%s is beyond loopback, and authentication is off: set HOLDFAST_AUTH_TOKEN or HOLDFAST_TOKENS_FILE, "+
				"or set HOLDFAST_ALLOW_ANONYMOUS=true to let anyone who can connect take and release every lock", st.value.String())
			return
		}
	}
}

// resolveTCPAddr is replaced in tests.
var resolveTCPAddr = net.ResolveTCPAddr

// resolvesToLoopback resolves a name as a listener does.
func resolvesToLoopback(addr string) bool {
	resolved, err := resolveTCPAddr("tcp", addr)
	return err == nil && resolved.IP.IsLoopback()
}
