package ui

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"holdfast/internal/locks"
)

// formatInt formats n with thousands separators.
func formatInt[T ~int | ~int64 | ~uint16 | ~uint32 | ~uint64](n T) string {
	digits := strconv.FormatInt(int64(n), 10)
	sign := ""
	if digits[0] == '-' {
		sign, digits = "-", digits[1:]
	}
	var b strings.Builder
	for i, d := range digits {
		if i > 0 && (len(digits)-i)%3 == 0 {
			b.WriteByte(',')
		}
		b.WriteRune(d)
	}
	return sign + b.String()
}

// pluralize formats a count with its noun, such as "1 key" or "2 keys".
func pluralize(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return formatInt(n) + " " + noun + "s"
}

// formatDuration formats d in at most two units, such as "1 h 5 min".
func formatDuration(d time.Duration) string {
	switch {
	case d < 0:
		return "0 s"
	case d > 0 && d < time.Millisecond:
		return fmt.Sprintf("%d µs", d.Microseconds())
	case d > 0 && d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d > 0 && d < 10*time.Second:
		return strconv.FormatFloat(d.Truncate(100*time.Millisecond).Seconds(), 'f', -1, 64) + " s"
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	}
	for _, u := range []struct {
		big, small         time.Duration
		bigName, smallName string
	}{{24 * time.Hour, time.Hour, "d", "h"}, {time.Hour, time.Minute, "h", "min"}, {time.Minute, time.Second, "min", "s"}} {
		if d >= u.big {
			text := fmt.Sprintf("%d %s", d/u.big, u.bigName)
			if rest := d % u.big / u.small; rest > 0 {
				text += fmt.Sprintf(" %d %s", rest, u.smallName)
			}
			return text
		}
	}
	return "0 s"
}

// formatBytes formats n bytes in binary units, such as "1.5 MiB".
func formatBytes(n int64) string {
	for _, u := range []struct {
		bytes int64
		name  string
	}{{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
		if n >= u.bytes {
			return strconv.FormatFloat(float64(n)/float64(u.bytes), 'f', 1, 64) + " " + u.name
		}
	}
	return formatInt(n) + " B"
}

// displayTime is a time in the formats that pages use.
type displayTime struct {
	Text    string // 16:04:05 UTC
	Full    string // 2026-12-01 16:04:05 UTC
	RFC3339 string // for the datetime attribute
}

func newDisplayTime(t time.Time) displayTime {
	if t.IsZero() {
		return displayTime{Text: "–"}
	}
	t = t.UTC()
	return displayTime{t.Format("15:04:05 MST"), t.Format("2006-01-02 15:04:05 MST"), t.Format(time.RFC3339)}
}

// Date returns the day as 2026-12-01.
func (t displayTime) Date() string {
	date, _, _ := strings.Cut(t.Full, " ")
	return date
}

// formatAge formats the time since t, or "–" if t is zero.
func formatAge(now, t time.Time) string {
	if t.IsZero() {
		return "–"
	}
	return formatDuration(now.Sub(t))
}

// figurePattern matches a number with the words that belong to it.
var figurePattern = regexp.MustCompile(`[\d.]+ (µs|ms|s|min|h|d)\b( \d+ (s|min|h)\b)?|\d+ of \d+|(term|quorum) \d+`)

// sentence renders the dashboard's own text so that no line breaks inside a figure.
func sentence(text string) templ.Component {
	return templ.Raw(figurePattern.ReplaceAllString(templ.EscapeString(text), `<span class="nowrap">$0</span>`))
}

func formatToken(t locks.Token) string { return strconv.FormatUint(uint64(t), 10) }
