package params

import (
	"encoding/json/jsontext"
	"math"
	"strconv"
	"strings"
)

// isNumber reports whether text is exactly one JSON number.
func isNumber(text string) bool {
	v := jsontext.Value(text)
	return v.Kind() == '0' && v.IsValid() && strings.TrimSpace(text) == text
}

// shiftDecimal multiplies a non-negative JSON number by 10^places. It returns the whole part, which
// saturates, and whether a fraction is left. It moves the decimal point, because floating point is
// not exact: 0.1 s would be slightly more than 100 ms.
func shiftDecimal(text string, places int) (whole uint64, hasFraction bool) {
	const maxDigits = 20 // of a uint64
	mantissa, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	before, after, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(before+after, "0")
	exp, _ := strconv.ParseInt(exponent, 10, 24) // saturates on overflow, which gives the same result
	point := len(digits) - len(after) + places + int(exp)
	switch {
	case digits == "" || point <= 0:
		return 0, digits != ""
	case point > maxDigits:
		return math.MaxUint64, false
	case point > len(digits):
		digits += strings.Repeat("0", point-len(digits))
	}
	whole, _ = strconv.ParseUint(digits[:point], 10, 64) // saturates too
	return whole, strings.Trim(digits[point:], "0") != ""
}

// parseWholeNumber accepts decimal digits, or a whole number as libraries write a float: 4.0 or
// 4.9E14. The latter must be below 2^53, because a larger float may have been rounded.
func parseWholeNumber(text string) (n uint64, ok bool) {
	text = strings.TrimSpace(text)
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return n, true
	}
	if !isNumber(text) || text[0] == '-' {
		return 0, false
	}
	n, hasFraction := shiftDecimal(text, 0)
	return n, !hasFraction && n < 1<<53
}
