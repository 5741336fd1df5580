package lockcmd

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// maxNamed is how many keys, and how many holders of each, a message names.
const maxNamed = 3

// Keys are the alternatives for one lock. There are several only with --or-key.
type Keys []string

// String names what a command waits for.
func (ks Keys) String() string {
	if len(ks) == 1 {
		return ks.list()
	}
	return "one of " + ks.list()
}

func (ks Keys) firstFew() Keys { return ks[:min(len(ks), maxNamed)] }

func (ks Keys) list() string {
	var quoted []string
	for _, key := range ks.firstFew() {
		quoted = append(quoted, strconv.Quote(key))
	}
	text := strings.Join(quoted, ", ")
	if len(ks) > maxNamed {
		text += fmt.Sprintf(" and %d more", len(ks)-maxNamed)
	}
	return text
}

// notGranted says that a wait has passed. It may be 0.
func (ks Keys) notGranted(wait time.Duration) string {
	switch {
	case len(ks) == 1 && wait == 0:
		return ks.list() + " is taken"
	case len(ks) == 1:
		return fmt.Sprintf("%s was not granted within %v", ks.list(), wait)
	case wait == 0:
		return ks.list() + " are all taken"
	}
	return fmt.Sprintf("none of %s was granted within %v", ks.list(), wait)
}

// takenError means that other clients had the keys throughout a wait.
type takenError struct {
	keys    Keys
	wait    time.Duration
	mayRead bool // the auth token is known to have the read scope
}

func (e *takenError) Error() string { return e.keys.notGranted(e.wait) }
