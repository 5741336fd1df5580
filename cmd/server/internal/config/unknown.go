package config

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
)

var (
	// Kubernetes sets these for a Service named holdfast or holdfast-…. The pattern matches NAME=VALUE.
	kubernetesVariable = regexp.MustCompile(`^HOLDFAST_(\w*_)?(SERVICE_(HOST|PORT)|PORT_\d+_|PORT=\w+://)`)
	clientVariable     = regexp.MustCompile(`^HOLDFAST_(ADDRS|HTTP_ADDRS|TLS|TLS_SERVER_NAME|KEY|FENCING_TOKEN)$`)
	addressVariable    = regexp.MustCompile(`^HOLDFAST_((.*_)?PORT(_.*)?|HOST|ADDR|ADDRESS|BIND|LISTEN)$`)
)

// checkNames refuses a likely typo, which would silently leave a limit or authentication unset, and warns about any other
// variable that nothing reads.
func (s *Settings) checkNames(l layer) {
	known := s.variables()
	for _, name := range slices.Sorted(maps.Keys(l.values)) {
		value := l.values[name]
		if value == "" || slices.Contains(known, name) || clientVariable.MatchString(name) || kubernetesVariable.MatchString(name+"="+value) {
			continue
		}
		switch meant := nearest(name, known); {
		case addressVariable.MatchString(name):
			s.warn(name, "ignored; the server listens on HOLDFAST_NATIVE_ADDR and HOLDFAST_HTTP_ADDR")
		case name == "HOLDFAST_CONFIG" || name == "HOLDFAST_CONFIG_FILE":
			s.problem(name, "unknown setting; use --config FILE")
		case meant != "":
			s.problem(name, "unknown setting; did you mean %s?", meant)
		default:
			s.warn(name, "unknown setting, ignored; holdfastd --help lists the settings")
		}
	}
}

// variables lists every name that sets something.
func (s *Settings) variables() (names []string) {
	for _, one := range s.all {
		names = append(names, one.name)
		if one.allowsFile() {
			names = append(names, one.name+"_FILE")
		}
	}
	return names
}

// safetyWords mark a variable as an attempt at a setting that it would be dangerous to run without.
var safetyWords = map[string]string{
	"AUTH": "HOLDFAST_AUTH_TOKEN", "TOKEN": "HOLDFAST_AUTH_TOKEN", "PASSWORD": "HOLDFAST_AUTH_TOKEN", "TOKENS": "HOLDFAST_TOKENS_FILE",
	"TLS": "HOLDFAST_TLS_CERT", "SSL": "HOLDFAST_TLS_CERT", "CERT": "HOLDFAST_TLS_CERT",
	"PEER": "HOLDFAST_PEERS", "SECRET": "HOLDFAST_CLUSTER_SECRET", "DATA": "HOLDFAST_DATA_DIR", "RAFT": "HOLDFAST_CLUSTER_MODE",
}

// nearest returns the known variable that name was probably meant to be, or "". A name resembles another if about a
// quarter of its letters differ at most, or if words were only added, left out or reordered.
func nearest(name string, known []string) (best string) {
	name = strings.TrimPrefix(strings.ToUpper(name), prefix+"_")
	words, least := strings.Split(name, "_"), math.MaxInt
	for _, variable := range known {
		other := strings.TrimPrefix(variable, prefix+"_")
		otherWords, d := strings.Split(other, "_"), distance(name, other)
		if d < least && (d <= (len(other)+1)/4 || subset(words, otherWords) || subset(otherWords, words)) {
			best, least = variable, d
		}
	}
	for _, word := range words {
		best = cmp.Or(best, safetyWords[word])
	}
	return best
}

func subset(some, all []string) bool {
	return !slices.ContainsFunc(some, func(word string) bool { return !slices.Contains(all, word) })
}

// distance is the edit distance of a and b, in which swapping two adjacent letters is one edit.
func distance(a, b string) int {
	var before, last []int // the rows for a[:i-2] and a[:i-1]
	for i := range len(a) + 1 {
		row := make([]int, len(b)+1)
		for j := range row {
			switch {
			case i == 0 || j == 0:
				row[j] = i + j
			case a[i-1] == b[j-1]:
				row[j] = last[j-1]
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				row[j] = 1 + min(before[j-2], last[j], row[j-1])
			default:
				row[j] = 1 + min(last[j-1], last[j], row[j-1])
			}
		}
		before, last = last, row
	}
	return last[len(b)]
}
