package display

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/base/explain"
)

// FormatSeconds formats a time that the HTTP API gives in seconds.
func FormatSeconds(seconds float64) string {
	return explain.RoughDuration(time.Duration(seconds * float64(time.Second)))
}

// SecondsOrDash is FormatSeconds, but returns a dash for nil.
func SecondsOrDash(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return FormatSeconds(*seconds)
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

// JoinSlots lists slot numbers with commas, as CUDA_VISIBLE_DEVICES and taskset take them.
func JoinSlots(numbers []int) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(n)
	}
	return strings.Join(texts, ",")
}
