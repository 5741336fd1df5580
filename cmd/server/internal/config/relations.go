package config

import (
	"regexp"
	"strings"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/parse"
)

// checkRelations reports settings that do not fit together. It skips those that are invalid by themselves.
func (s *Settings) checkRelations() {
	if s.Valid("HOLDFAST_DEFAULT_LEASE", "HOLDFAST_MAX_LEASE") && s.DefaultLease > s.MaxLease {
		s.problem("HOLDFAST_DEFAULT_LEASE", "%s is longer than HOLDFAST_MAX_LEASE (%s)", s.DefaultLease, s.MaxLease)
	}
	if s.Valid("HOLDFAST_DRAIN_DELAY", "HOLDFAST_STOP_TIMEOUT") && s.DrainDelay >= s.StopTimeout {
		s.problem("HOLDFAST_DRAIN_DELAY", "%s is not shorter than HOLDFAST_STOP_TIMEOUT (%s)", s.DrainDelay, s.StopTimeout)
	}
	if s.Valid("HOLDFAST_NATIVE_ADDR", "HOLDFAST_HTTP_ADDR") && overlap(s.NativeAddr, s.HTTPAddr) {
		s.problem("HOLDFAST_HTTP_ADDR", "%s conflicts with HOLDFAST_NATIVE_ADDR (%s)", s.HTTPAddr, s.NativeAddr)
	}
	if s.Valid("HOLDFAST_REATTACH_GRACE") && s.ReattachGrace.Duration() < time.Second {
		s.warn("HOLDFAST_REATTACH_GRACE", "clients count %s as 1s, so a lock that is bound to a connection can pass on "+
			"before its holder notices the loss: set at least 1s, or use fencing tokens", s.ReattachGrace)
	}
	s.checkTokens()
	if s.Valid("HOLDFAST_OWNER_ONLY", "HOLDFAST_TOKENS_FILE") && s.OwnerOnly == "true" && s.TokensFile == "" {
		s.problem("HOLDFAST_OWNER_ONLY", "requires HOLDFAST_TOKENS_FILE, which gives clients their identities")
	}
	if s.Valid("HOLDFAST_JOURNAL", "HOLDFAST_DATA_DIR") && s.Journal != "off" && s.DataDir == "" {
		s.problem("HOLDFAST_JOURNAL", "%s requires HOLDFAST_DATA_DIR", string(s.Journal))
	}
	s.checkDefaultPort("HOLDFAST_ADVERTISE_NATIVE", string(s.NativeAddr), parse.NativePort)
	s.checkDefaultPort("HOLDFAST_ADVERTISE_HTTP", string(s.HTTPAddr), parse.HTTPPort)
	s.checkDefaultPort("HOLDFAST_PEERS", string(s.HTTPAddr), parse.HTTPPort)
	s.checkHistory()
	s.checkTLS()
	s.checkCluster()
	s.checkRaft()
}

// overlap reports whether the two listeners would conflict.
func overlap(a nativeAddr, b httpAddr) bool {
	hostA, portA := splitAddr(a)
	hostB, portB := splitAddr(b)
	return portA != 0 && portA == portB && (hostA == hostB || isWildcard(hostA) || isWildcard(hostB))
}

var endsInPort = regexp.MustCompile(`(^|=)\d+$|(^|[^:]):\d+/*$`)

// checkDefaultPort refuses an address without a port when the node listens on another port than the default. Either
// could be meant, and peers that dial the wrong one would all become active.
func (s *Settings) checkDefaultPort(name, listen string, standard int) {
	_, port := splitAddr(listen)
	if !s.Valid(name) || listen == "" || port == standard {
		return
	}
	for _, entry := range parse.List(spacedEquals.ReplaceAllString(s.named(name).text, "=")) {
		isFullURL := name != "HOLDFAST_PEERS" && strings.Contains(entry, "://") // which means port 80 or 443
		if !isFullURL && !endsInPort.MatchString(entry) {
			s.problem(name, "%q needs a port, because this node listens on %d and the default is %d", entry, port, standard)
			return
		}
	}
}

func (s *Settings) checkTokens() {
	if s.TokensFile == "" {
		return
	}
	tokens, err := s.Tokens()
	if err != nil {
		s.problem("HOLDFAST_TOKENS_FILE", "%w", err)
	} else if len(tokens) == 0 {
		s.warn("HOLDFAST_TOKENS_FILE", "%s has no tokens, so every client is denied", s.TokensFile)
	}
	for _, t := range tokens {
		for _, warning := range auth.PrefixWarnings(t.Prefixes) {
			s.warn("HOLDFAST_TOKENS_FILE", "token %q: %s", t.Name, warning)
		}
	}
}
