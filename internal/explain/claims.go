// Package explain has the wording that the dashboard and the CLI share.
package explain

import (
	"fmt"
	"strconv"
	"strings"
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

	Readers  int // the key's shared holders
	Capacity int // the key's slots
	InUse    int // those of them that are taken
}

// Need says what the waiter needs, as the predicate of a sentence about it. It returns "" for an
// exclusive request that waits for an exclusive holder.
func (w Wait) Need() string {
	switch {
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
	limit, text := w.Capacity, "needs "+count(wanted, "slot", "slots")
	if w.Limit > 0 && w.Limit < limit {
		limit = w.Limit
		text += fmt.Sprintf(" under its own limit of %d, and %s in use", limit, count(w.InUse, "is", "are"))
	} else {
		text += fmt.Sprintf(", and %d of %d are in use", w.InUse, limit)
	}
	switch excess := w.InUse + wanted - limit; {
	case w.Ahead > 0:
		return text + ": " + count(w.Ahead, "waiter comes", "waiters come") + " first"
	case excess >= w.InUse:
		return text + ": all must be released"
	case excess > 0:
		return fmt.Sprintf("%s: any %d must be released", text, excess)
	}
	return text
}

// Behind introduces the owner of the first waiter, for a request that waits only because of it.
func Behind(capacity int) string {
	if capacity > 1 {
		return "behind a request that does not fit yet, by"
	}
	return "behind an exclusive request by"
}

// SlotNumbers lists slot numbers with commas, as CUDA_VISIBLE_DEVICES and taskset take them.
func SlotNumbers(numbers []int) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(n)
	}
	return strings.Join(texts, ",")
}

// SlotRanges is SlotNumbers for people: it shortens three or more consecutive numbers, as in 0-3,7.
func SlotRanges(numbers []int) string {
	var texts []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+n {
			n++
		}
		if n < 3 {
			texts = append(texts, SlotNumbers(numbers[:n]))
		} else {
			texts = append(texts, fmt.Sprintf("%d-%d", numbers[0], numbers[n-1]))
		}
		numbers = numbers[n:]
	}
	return strings.Join(texts, ",")
}

func count(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return strconv.Itoa(n) + " " + plural
}
