// Package explain has the wording that the server, the dashboard and the CLI share.
package explain

import (
	"fmt"
	"strconv"
)

// Texts about a holder that has finished its work and left the key held, as run --hold-at-least
// does.
const (
	Finished        = "finished, kept on purpose until its lease ends"
	FinishedWarning = "This holder has finished, and keeps the key on purpose. Releasing it early lets the job run again."
)

// Wait describes a waiter and the key that it waits for.
type Wait struct {
	Shared bool // the waiter is a reader
	Limit  int  // the waiter's own slot limit; 0 if unknown
	Weight int  // the slots that it asks for; 0 means 1
	Ahead  int  // waiters before it in the queue

	Pattern string // what it asks of a pool

	Readers  int // the key's shared holders
	Capacity int // the key's slots
	InUse    int // those of them that are taken
}

// Need says what the waiter needs, as the predicate of a sentence about it. It returns "" for an
// exclusive request that waits for an exclusive holder.
func (w Wait) Need() string {
	switch {
	case w.Pattern != "":
		return fmt.Sprintf("needs a resource that matches %q", w.Pattern)
	case w.Capacity > 1:
		return w.slotsNeeded()
	case w.Shared:
		return "is a reader, and waits for a writer"
	case w.Readers == 1:
		return "is a writer, and needs the reader to release the key"
	case w.Readers > 1:
		return fmt.Sprintf("is a writer, and needs all %d readers to release the key", w.Readers)
	}
	return ""
}

// slotsNeeded follows the lock table's rule: a grant must fit under both the key's capacity and the
// waiter's own limit, and nobody overtakes in the queue.
func (w Wait) slotsNeeded() string {
	wanted := max(w.Weight, 1)
	limit, text := w.Capacity, "needs "+Pluralize(wanted, "slot")
	if w.Limit > 0 && w.Limit < limit {
		limit = w.Limit
		text += fmt.Sprintf(" under its own limit of %d, and %s in use", limit, count(w.InUse, "is", "are"))
	} else {
		text += fmt.Sprintf(", and %d of %d are in use", w.InUse, limit)
	}
	switch excess := w.InUse + wanted - limit; {
	case w.Ahead > 0:
		return text + ": " + count(w.Ahead, "waiter comes", "waiters come") + " first"
	case wanted > limit:
		return fmt.Sprintf("%s: the holders that limit the key to %d must release theirs", text, limit)
	case excess >= w.InUse:
		return text + ": all must be released"
	case excess > 0:
		return text + ": " + Pluralize(excess, "slot") + " must be released"
	}
	return text
}

// HeadRequest describes the first waiter's request to one that waits only because of it.
func HeadRequest(capacity int) string {
	if capacity > 1 {
		return "whose request does not fit yet"
	}
	return "whose request is exclusive"
}

// maxSlotRanges limits what SlotRanges lists, since a grant can have 256 scattered slots.
const maxSlotRanges = 8

// SlotRanges shortens a grant's slot numbers for display, as in "0-3", "7" and "9".
func SlotRanges(numbers []int) (ranges []string) {
	for len(numbers) > 0 {
		if len(ranges) == maxSlotRanges {
			return append(ranges, fmt.Sprintf("+%d more", len(numbers)))
		}
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+n {
			n++
		}
		text := strconv.Itoa(numbers[0])
		if n > 1 {
			text += "-" + strconv.Itoa(numbers[n-1])
		}
		ranges, numbers = append(ranges, text), numbers[n:]
	}
	return ranges
}
