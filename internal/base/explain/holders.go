package explain

import (
	"fmt"
	"strings"
	"time"
)

// LowLeasePercent is the remaining share below which a lease is highlighted. Automatic extension
// keeps a lease well above it.
const LowLeasePercent = 20

// Holder has the signs that a holder is still running.
type Holder struct {
	Connected, Disconnected bool // neither is known over HTTP or on a standby
	Finished                bool
	Extended                bool // the node has seen an extension
	ExtendedAgo, LeaseLeft  time.Duration
}

// Activity is what a holder appears to be doing, with the most worrying first.
type Activity int

const (
	Gone    Activity = iota // it used to extend, and has disconnected
	Overdue                 // it used to extend, and its lease is nearly over
	Absent                  // it may have left on purpose, as 'holdfast acquire' does
	Live
	Extending // like Live, but its connection is unknown
	Present
	Done
	Unknown
)

var activityPhrases = [Unknown]struct{ singular, plural string }{
	Gone:      {"has disconnected since its last extension", "have disconnected since their last extension"},
	Overdue:   {"has stopped extending", "have stopped extending"},
	Absent:    {"keeps no connection (normal after 'holdfast acquire')", "keep no connection (normal after 'holdfast acquire')"},
	Live:      {"is connected and extending", "are connected and extending"},
	Extending: {"has been extending", "have been extending"},
	Present:   {"is connected but has not extended yet", "are connected but have not extended yet"},
	Done:      {"has finished", "have finished"},
}

// Activity classifies the holder.
func (h Holder) Activity() Activity {
	switch {
	case h.Finished:
		return Done
	case h.Disconnected && h.Extended:
		return Gone
	case h.Disconnected:
		return Absent
	case h.Extended && h.LeaseLeft < (h.ExtendedAgo+h.LeaseLeft)/100*LowLeasePercent:
		return Overdue
	case h.Extended && h.Connected:
		return Live
	case h.Extended:
		return Extending
	case h.Connected:
		return Present
	}
	return Unknown
}

// Activities counts a key's holders by activity.
type Activities [Unknown + 1]int

// Headline says what the holders are doing, or returns "" if nothing is known. total includes the
// holders that were not counted.
func (a Activities) Headline(total int) string {
	var parts []string
	counted := a[Unknown]
	for activity, phrase := range activityPhrases {
		n := a[activity]
		counted += n
		switch {
		case n == 0:
		case total == 1:
			return "its holder " + phrase.singular
		case n == total:
			return "its holders " + phrase.plural
		case len(parts) == 0:
			parts = append(parts, count(n, "holder "+phrase.singular, "holders "+phrase.plural))
		default:
			parts = append(parts, count(n, phrase.singular, phrase.plural))
		}
	}
	if len(parts) > 0 && counted < total {
		return fmt.Sprintf("of the first %d, %s", counted, strings.Join(parts, ", "))
	}
	return strings.Join(parts, ", ")
}
