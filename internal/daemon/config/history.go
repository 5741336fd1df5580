package config

import (
	"errors"
	"strings"

	"holdfast/internal/node/history"
)

// keyPrefix is the beginning of a key. A trailing * is optional, and * alone matches every key.
type keyPrefix string

func (p *keyPrefix) Decode(text string) error {
	*p = keyPrefix(text)
	if strings.Contains(p.literal(), "*") {
		return errors.New("has a * before its end")
	}
	return nil
}

func (p keyPrefix) literal() string { return strings.TrimSuffix(string(p), "*") }

func literalPrefixes(setting list[keyPrefix]) (prefixes []string) {
	for _, p := range setting {
		prefixes = append(prefixes, p.literal())
	}
	return prefixes
}

func (s *Settings) checkHistory() {
	if s.Valid("HOLDFAST_HISTORY_BYTES") && s.HistoryBytes > 0 && s.HistoryBytes < history.MinBytes {
		s.addProblem("HOLDFAST_HISTORY_BYTES", "%s is too small: use at least %s, or 0 to disable history", s.HistoryBytes, size(history.MinBytes))
	}
}
