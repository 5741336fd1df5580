package explain

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ShortDuration formats d exactly, without trailing zero units: 24h, not 24h0m0s.
func ShortDuration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// RoughDuration is ShortDuration for a measured time, which it truncates to at most two units, as in
// 1.5s, 3m5s or 2d3h. A negative one counts as 0.
func RoughDuration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Millisecond:
		return ShortDuration(max(d, 0).Truncate(time.Microsecond))
	case d < time.Second:
		return ShortDuration(d.Truncate(time.Millisecond))
	case d < 10*time.Second:
		return ShortDuration(d.Truncate(100 * time.Millisecond))
	case d < time.Hour:
		return ShortDuration(d.Truncate(time.Second))
	case d < 2*day:
		return ShortDuration(d.Truncate(time.Minute))
	case d%day < time.Hour:
		return fmt.Sprintf("%dd", d/day)
	}
	return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
}

// GroupDigits formats n with thousands separators.
func GroupDigits[N ~int | ~int64 | ~uint16 | ~uint32 | ~uint64](n N) string {
	digits := strconv.FormatInt(int64(n), 10)
	for i := len(digits) - 3; i > 0 && digits[i-1] != '-'; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// Pluralize formats a count with its noun, such as "1 key" or "2 keys".
func Pluralize(n int, noun string) string { return count(n, noun, noun+"s") }

// count is Pluralize for words with an irregular plural.
func count(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return GroupDigits(n) + " " + plural
}
