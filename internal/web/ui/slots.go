package ui

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
)

const (
	maxSlotCards   = 64
	minGridColumns = 50
)

// slotMap is the drawing of a semaphore's slots. A small pool has a card for each slot. A large one
// has a grid with a square for each, and a card for each run or, if those are many, each suspect one.
type slotMap struct {
	Summary       string
	Cards         []slotRun
	Grid          []slotRun // no run crosses the end of a row
	Columns, Rows int
	Undrawn       int // slots that are in use, but whose numbers are unknown
}

// slotState is also a CSS class, after "slot-".
type slotState string

const (
	slotFree    slotState = "free"
	slotHeld    slotState = "held"
	slotSuspect slotState = "suspect" // its holder seems to have gone
	slotRetired slotState = "retired" // unused, and above the limit after a resize
	slotUnknown slotState = "unknown"
)

type slotUse struct {
	State slotState
	Owner string
}

func (u slotUse) isTaken() bool { return u.State == slotHeld || u.State == slotSuspect }

// slotRun is a range of slots with the same use.
type slotRun struct {
	slotUse
	First, Length int
}

func (r slotRun) label() string {
	if r.Length == 1 {
		return "slot " + strconv.Itoa(r.First)
	}
	return fmt.Sprintf("slots %d-%d", r.First, r.First+r.Length-1)
}

func (r slotRun) tooltip() string {
	if !r.isTaken() {
		return r.label() + ": " + string(r.State)
	}
	var text strings.Builder
	text.WriteString(r.label() + ": ")
	for _, segment := range splitInvisible(orDefault(r.Owner, "(no label)")) {
		if segment.IsSpaces {
			text.WriteString(segment.spaceMarks())
		} else {
			text.WriteString(segment.Text)
		}
	}
	return text.String()
}

// newSlotMap returns nil if no holder has a slot number.
func newSlotMap(v *locks.KeyView, now locks.Time) *slotMap {
	uses, drawn := slotUses(v, now)
	if drawn == 0 {
		return nil
	}
	m := &slotMap{Summary: explain.GroupDigits(v.Used) + " in use, " + explain.GroupDigits(max(int(v.Slots)-v.Used, 0)) + " free", Undrawn: v.Used - drawn}
	if len(uses) <= maxSlotCards {
		m.Cards = slotRuns(uses, 1)
		return m
	}
	runs := slotRuns(uses, len(uses))
	if len(runs) > maxSlotCards {
		runs = slices.DeleteFunc(runs, func(r slotRun) bool { return r.State != slotSuspect })
	}
	m.Cards = runs[:min(len(runs), maxSlotCards)]
	m.Columns = minGridColumns
	for 2*len(uses) > m.Columns*m.Columns { // at least twice as wide as high
		m.Columns *= 2
	}
	m.Rows = (len(uses) + m.Columns - 1) / m.Columns
	m.Grid = slotRuns(uses, m.Columns)
	return m
}

// slotUses returns the use of each slot, and how many of them v's holders have.
func slotUses(v *locks.KeyView, now locks.Time) (uses []slotUse, taken int) {
	uses = make([]slotUse, v.Slots)
	for i := range v.Holders {
		h := &v.Holders[i]
		use := slotUse{slotHeld, h.Origin.Owner}
		if seemsGone(h, now) {
			use.State = slotSuspect
		}
		for n := range h.Slot.All(h.MoreSlots) {
			for len(uses) <= n {
				uses = append(uses, slotUse{})
			}
			uses[n] = use
			taken++
		}
	}
	for n := range uses {
		switch {
		case uses[n].isTaken():
		case taken < v.Used:
			uses[n].State = slotUnknown
		case n >= int(v.Slots):
			uses[n].State = slotRetired
		default:
			uses[n].State = slotFree
		}
	}
	return uses, taken
}

// slotRuns joins equal neighbors within rows of that length.
func slotRuns(uses []slotUse, rowLength int) (runs []slotRun) {
	for n, use := range uses {
		if n%rowLength == 0 || use != uses[n-1] {
			runs = append(runs, slotRun{slotUse: use, First: n})
		}
		runs[len(runs)-1].Length++
	}
	return runs
}

// gridLines returns the SVG path data of the gaps between the squares.
func (m *slotMap) gridLines() string {
	var path strings.Builder
	for x := range m.Columns + 1 {
		fmt.Fprintf(&path, "M%d 0v%d", x, m.Rows)
	}
	for y := range m.Rows + 1 {
		fmt.Fprintf(&path, "M0 %dh%d", y, m.Columns)
	}
	return path.String()
}

// formatSlots returns "slot 4" or "slots 0-3, 7".
func formatSlots(numbers []int) string {
	if len(numbers) == 1 {
		return "slot " + strconv.Itoa(numbers[0])
	}
	return "slots " + strings.Join(explain.SlotRanges(numbers), ", ")
}
