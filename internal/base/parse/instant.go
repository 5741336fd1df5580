package parse

import (
	"errors"
	"strings"
	"time"
)

// firstTimestamp is the smallest bare number that is read as a Unix timestamp instead of an age: 32
// years, or September 2001.
const firstTimestamp = 1e9 * time.Second

// lastYear is the last year that RFC 3339 can express. A zone offset can move a time beyond it.
const lastYear = 9999

var instantLayouts = []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly}

// Instant accepts an age such as "12h", a Unix timestamp in seconds, or an RFC 3339 time. The
// time may omit its seconds, its time of day or its zone, which is then that of now.
func Instant(text string, now time.Time) (time.Time, error) {
	if d, err := Duration(text); err == nil {
		if d >= firstTimestamp && strings.Trim(Trim(text), "0123456789.") == "" {
			return time.Unix(0, int64(d)), nil
		}
		return now.Add(-d.Abs()), nil
	}
	text = strings.Replace(strings.ToUpper(Trim(text)), " UTC", "Z", 1)
	if !strings.Contains(text, "T") {
		text = strings.Replace(text, " ", "T", 1)
	}
	text = strings.Replace(text, " ", "+", 1) // a plus sign that was not escaped in a URL
	for _, layout := range instantLayouts {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil && t.UTC().Year() <= lastYear {
			return t, nil
		}
	}
	return time.Time{}, errors.New("is not an age such as 12h or a time such as 2027-01-31T03:00:00Z")
}
