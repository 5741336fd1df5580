package parse

import (
	"errors"
	"fmt"
	"math"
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

// termPattern matches a decimal number and its unit. The limits on digits cap the cost of Size's exact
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
	var total time.Duration
	for first := true; first || rest != ""; first = false {
		m := termPattern.FindStringSubmatch(rest)
		if m == nil {
			return 0, errDuration
		}
		rest = rest[len(m[0]):]
		number, name := m[1], m[2]
		alone := first && rest == ""
		if alone && name == "M" {
			return 0, fmt.Errorf("is ambiguous: M could be minutes or months; write %smin, or use days", number)
		}
		if alone && name == "" {
			name = "s"
		}
		unit, factor := goUnit(name)
		if unit == "" {
			return 0, errDuration
		}
		term, err := time.ParseDuration(number + unit)
		if err != nil || term >= (math.MaxInt64-total)/factor {
			return 0, ErrRange
		}
		if term == 0 && strings.ContainsAny(number, "123456789") { // 0 often means "no limit"
			term = time.Nanosecond
		}
		total += term * factor
	}
	if negative {
		return -total, nil
	}
	return total, nil
}

// goUnit returns a unit as a multiple of one that time.ParseDuration knows, or "" if it is unknown.
func goUnit(name string) (unit string, factor time.Duration) {
	name = strings.ToLower(name)
	switch name {
	case "ns", "us", "µs", "μs":
		return name, 1
	case "ms", "msec", "millisecond", "milliseconds":
		return "ms", 1
	case "s", "sec", "secs", "second", "seconds":
		return "s", 1
	case "m", "min", "mins", "minute", "minutes":
		return "m", 1
	case "h", "hr", "hrs", "hour", "hours":
		return "h", 1
	case "d", "day", "days":
		return "h", 24
	case "w", "week", "weeks":
		return "h", 7 * 24
	}
	return "", 0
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
	size, _ := new(big.Rat).SetString(number)
	return roundUp(size.Mul(size, big.NewRat(unit, 1)), negative)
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
