package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/clipperhouse/displaywidth"

	"holdfast/internal/escape"
)

// maxCombiningMarks limits consecutive combining marks. No script needs more, and a longer stack
// would overlap the adjacent lines.
const maxCombiningMarks = 4

// displayText makes untrusted text safe for a terminal. It quotes and escapes a string that is
// empty, or has unprintable characters (such as bidirectional overrides) or leading or trailing
// spaces.
func displayText(s string) string {
	marks := 0
	for _, r := range s {
		if unicode.Is(unicode.M, r) {
			marks++
		} else {
			marks = 0
		}
		if marks > maxCombiningMarks {
			return strconv.QuoteToASCII(s)
		}
		if !strconv.IsPrint(r) || r == unicode.ReplacementChar {
			return strconv.Quote(s)
		}
	}
	if s == "" || strings.HasPrefix(s, `"`) || strings.TrimSpace(s) != s {
		return strconv.Quote(s)
	}
	return s
}

// displayOrDash is displayText, but returns a dash for an empty string.
func displayOrDash(s string) string {
	if s == "" {
		return "-"
	}
	return displayText(s)
}

// displayOwner formats an owner label for use in a sentence. Some clients, such as curl, usually
// send none.
func displayOwner(owner string) string {
	if owner == "" {
		return "an unnamed client"
	}
	return displayText(owner)
}

// writeJSON writes v as an indented JSON document.
func writeJSON(w io.Writer, v any) error {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return err
	}
	_, err := w.Write(escapeUnprintable(b.Bytes()))
	return err
}

func escapeUnprintable(text []byte) []byte { return escape.Unprintable(text) }

// formatSeconds formats a duration with one or two units, such as 1.5s or 3m05s.
func formatSeconds(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	switch {
	case d < time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	case d < 10*time.Second:
		return fmt.Sprintf("%.1fs", d.Truncate(100*time.Millisecond).Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd%02dh", int(d.Hours())/24, int(d.Hours())%24)
}

// secondsOrDash is formatSeconds, but returns a dash for nil.
func secondsOrDash(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return formatSeconds(*seconds)
}

// groupDigits formats n with thousands separators.
func groupDigits[N int | uint64](n N) string {
	digits := fmt.Sprint(n)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// maxColumnWidth limits column padding, so that one long key does not push the other rows' columns
// off the screen.
const maxColumnWidth = 40

// tableWriter prints rows in aligned columns. It keeps the column widths between calls, so a long
// table can be written in pages.
type tableWriter struct {
	out    io.Writer
	widths []int
}

func (t *tableWriter) write(rows ...[]string) error {
	for _, row := range rows {
		for i, cell := range row {
			if i == len(t.widths) {
				t.widths = append(t.widths, 0)
			}
			t.widths[i] = max(t.widths[i], min(displaywidth.String(cell), maxColumnWidth))
		}
	}
	var b strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			b.WriteString(cell)
			if i < len(row)-1 {
				b.WriteString(strings.Repeat(" ", max(t.widths[i]-displaywidth.String(cell), 0)+2))
			}
		}
		b.WriteByte('\n')
	}
	_, err := io.WriteString(t.out, b.String())
	return err
}
