package parse

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

// ErrRange reports a well-formed duration or size that does not fit in 64 bits.
var ErrRange = errors.New("is out of range")

var (
	errDuration = errors.New("is not a duration such as 30 (seconds), 250ms, 5min or 1h30m")
	errSize     = errors.New("is not a size such as 65536, 512KiB or 1.5GB")
)

// termPattern matches a decimal number and its unit. The limits on digits cap the cost of the exact
// arithmetic.
var termPattern = regexp.MustCompile(`^(\d{1,40}(?:\.\d{0,40})?|\.\d{1,40})[\s\pZ]*(\pL*)[\s\pZ]*`)

// Duration accepts a number of seconds, Go's notation, and longer unit names up to weeks in any letter case: 30, 0.5,
// 1h30m, 30S, 5min, "2 days". A day is 24 hours. The result may be negative.
func Duration(text string) (time.Duration, error) {
	text = Trim(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	rest, negative := strings.CutPrefix(text, "-")
	total := new(big.Rat)
	for first := true; first || rest != ""; first = false {
		m := termPattern.FindStringSubmatch(rest)
		if m == nil {
			return 0, errDuration
		}
		rest = rest[len(m[0]):]
		number := m[1]
		name := m[2]
		alone := first && rest == ""
		unit := durationUnit(name)
		switch {
		case name == "" && alone:
			unit = time.Second
		case name == "M" && alone:
			return 0, fmt.Errorf("is ambiguous: M could be minutes or months; write %smin, or use days", number)
		case unit == 0:
			return 0, errDuration
		}
		total.Add(total, multiply(number, int64(unit)))
	}
	n, err := roundUp(total, negative)
	return time.Duration(n), err
}

func durationUnit(name string) time.Duration {
	switch strings.ToLower(name) {
	case "ns":
		return time.Nanosecond
	case "us", "µs", "μs":
		return time.Microsecond
	case "ms", "msec", "millisecond", "milliseconds":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return 24 * time.Hour
	case "w", "week", "weeks":
		return 7 * 24 * time.Hour
	}
	return 0
}

var sizeUnits = map[string]int64{
	"": 1, "b": 1,
	"kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
}

// Size accepts a number of bytes with a decimal (GB) or binary (GiB, Gi) unit in any letter case. A bare G is refused:
// Docker and systemd read it as binary, Kubernetes as decimal. The result may be negative.
func Size(text string) (int64, error) {
	text, negative := strings.CutPrefix(Trim(text), "-")
	m := termPattern.FindStringSubmatch(text)
	if m == nil || m[0] != text {
		return 0, errSize
	}
	number, name := m[1], strings.ToLower(m[2])
	unit := sizeUnits[name]
	switch {
	case unit == 0 && sizeUnits[name+"b"] != 0:
		return 0, fmt.Errorf("is ambiguous: write %[1]siB (powers of 1024) or %[1]sB (powers of 1000)", number+strings.ToUpper(name))
	case unit == 0, unit == 1 && strings.Contains(number, "."):
		return 0, errSize
	}
	return roundUp(multiply(number, unit), negative)
}

// multiply returns number times unit, exactly. number must have matched termPattern.
func multiply(number string, unit int64) *big.Rat {
	r, _ := new(big.Rat).SetString(number)
	return r.Mul(r, big.NewRat(unit, 1))
}

// roundUp rounds away from zero, so that a tiny value never becomes 0, which often means "no limit".
func roundUp(r *big.Rat, negative bool) (int64, error) {
	n := new(big.Int).Quo(r.Num(), r.Denom())
	if !r.IsInt() {
		n.Add(n, big.NewInt(1))
	}
	if negative {
		n.Neg(n)
	}
	if !n.IsInt64() {
		return 0, ErrRange
	}
	return n.Int64(), nil
}
