package ui

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
)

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
	return explain.GroupDigits(n) + " B"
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
	return explain.RoughDuration(now.Sub(t))
}

// figurePattern matches a number with the words that belong to it.
var figurePattern = regexp.MustCompile(`\d+ of \d+|(term|quorum) \d+`)

// sentence renders the dashboard's own text so that no line breaks inside a figure.
func sentence(text string) templ.Component {
	return templ.Raw(figurePattern.ReplaceAllString(templ.EscapeString(text), `<span class="nowrap">$0</span>`))
}

func formatToken(t locks.Token) string { return strconv.FormatUint(uint64(t), 10) }
