package params

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/base/parse"
	"holdfast/internal/web/reply"
)

// maxDuration replaces a duration that overflows time.Duration. It exceeds every limit, so that the
// error names the limit rather than an overflow.
const maxDuration = math.MaxInt64 / time.Millisecond * time.Millisecond

// Duration accepts seconds, or text with units such as "1m30s", rounded up to a millisecond.
func Duration(v Value) (time.Duration, error) {
	if v.kind == kindNumber || isNumber(v.text) {
		return parseDecimalSeconds(v.text)
	}
	d, err := parse.Duration(v.text)
	switch {
	case err != nil:
		return 0, err
	case d < 0:
		return 0, errors.New("must not be negative")
	}
	return (min(d, maxDuration-time.Millisecond+1) + time.Millisecond - 1).Truncate(time.Millisecond), nil
}

// DurationUpTo returns a parser like Duration that rejects values above limit.
func DurationUpTo(limit time.Duration) func(Value) (time.Duration, error) {
	return func(v Value) (time.Duration, error) {
		d, err := Duration(v)
		if err == nil && d > limit {
			err = fmt.Errorf("must be at most %s seconds", reply.Seconds(limit))
		}
		return d, err
	}
}

// parseDecimalSeconds converts a JSON number of seconds to a duration.
func parseDecimalSeconds(text string) (time.Duration, error) {
	if strings.HasPrefix(text, "-") {
		return 0, errors.New("must not be negative")
	}
	if n, err := strconv.ParseUint(text, 10, 32); err == nil {
		return time.Duration(n) * time.Second, nil
	}
	ms, hasFraction := shiftDecimal(text, 3)
	if ms >= uint64(maxDuration/time.Millisecond) {
		return maxDuration, nil
	}
	if hasFraction {
		ms++
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// Instant accepts an age or a time, in UTC unless it names a zone. Empty text gives the zero time.
func Instant(v Value) (time.Time, error) {
	text, err := String(v)
	if err != nil || text == "" {
		return time.Time{}, err
	}
	return parse.Instant(text, time.Now().UTC())
}
