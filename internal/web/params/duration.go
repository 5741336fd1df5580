package params

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/parse"

	"github.com/go-json-experiment/json/jsontext"

	"holdfast/internal/web/reply"
)

// forever is what a duration too long for time.Duration becomes. It is above
// every bound, so that the answer can name the bound instead of an overflow.
const forever = math.MaxInt64 / time.Millisecond * time.Millisecond

// Duration accepts seconds, or text with units such as "1m30s", rounded up to a millisecond.
func Duration(v Value) (time.Duration, error) {
	if v.kind == kindNumber || isNumber(v.text) {
		return decimalSeconds(v.text)
	}
	d, err := parse.Duration(v.text)
	switch {
	case err != nil:
		return 0, err
	case d < 0:
		return 0, errors.New("must not be negative")
	}
	return (min(d, forever-time.Millisecond+1) + time.Millisecond - 1).Truncate(time.Millisecond), nil
}

// DurationUpTo is Duration with a bound.
func DurationUpTo(limit time.Duration) func(Value) (time.Duration, error) {
	return func(v Value) (time.Duration, error) {
		d, err := Duration(v)
		if err == nil && d > limit {
			err = fmt.Errorf("must be at most %s seconds", reply.Seconds(limit))
		}
		return d, err
	}
}

// decimalSeconds turns a JSON number into a duration by moving its decimal
// point: in floating point 0.1 s is not 100 ms, and rounding up would make it 101.
func decimalSeconds(text string) (time.Duration, error) {
	if strings.HasPrefix(text, "-") {
		return 0, errors.New("must not be negative")
	}
	if n, err := strconv.ParseUint(text, 10, 32); err == nil {
		return time.Duration(n) * time.Second, nil
	}
	mantissa, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	whole, frac, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+frac, "0")
	if digits == "" {
		return 0, nil
	}
	exp, _ := strconv.ParseInt(exponent, 10, 32) // out of range: the nearest bound, far beyond any digits
	point := len(digits) - len(frac) + 3 + int(exp)
	switch {
	case point <= 0:
		return time.Millisecond, nil
	case point > len(digits):
		if point > 18 {
			return forever, nil
		}
		digits += strings.Repeat("0", point-len(digits))
	}
	ms, err := strconv.ParseInt(digits[:point], 10, 64)
	if err != nil || ms >= int64(forever/time.Millisecond) {
		return forever, nil
	}
	if strings.Trim(digits[point:], "0") != "" {
		ms++
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// isNumber says whether all of text is a JSON number.
func isNumber(text string) bool {
	v := jsontext.Value(text)
	return v.Kind() == '0' && v.IsValid() && strings.TrimSpace(text) == text
}

// Instant accepts an age or a time, in UTC unless it names a zone. Empty text gives the zero time.
func Instant(v Value) (time.Time, error) {
	text, err := String(v)
	if err != nil || text == "" {
		return time.Time{}, err
	}
	return parse.Instant(text, time.Now().UTC())
}
