package display

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// FormatSeconds formats a duration with one or two units, such as 1.5s or 3m05s.
func FormatSeconds(seconds float64) string {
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

// SecondsOrDash is FormatSeconds, but returns a dash for nil.
func SecondsOrDash(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return FormatSeconds(*seconds)
}

// GroupDigits formats n with thousands separators.
func GroupDigits[N int | uint64](n N) string {
	digits := fmt.Sprint(n)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// FormatMicros formats a duration in microseconds with about three digits, or as a dash if it is 0.
func FormatMicros(us float64) string {
	switch {
	case us == 0:
		return "-"
	case us < 1e3:
		return fmt.Sprintf("%.0fµs", us)
	case us < 1e6:
		return fmt.Sprintf("%.1fms", us/1e3)
	}
	return fmt.Sprintf("%.2fs", us/1e6)
}

func FormatToken(token uint64) string {
	if token == 0 {
		return "-"
	}
	return strconv.FormatUint(token, 10)
}

func Pluralize(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return GroupDigits(n) + " " + noun
}

// JoinSlots lists slot numbers with commas, as CUDA_VISIBLE_DEVICES and taskset take them.
func JoinSlots(numbers []int) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(n)
	}
	return strings.Join(texts, ",")
}
