package reply

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/locks"
)

// Encoded is a response body that is already what JSON would return.
type Encoded []byte

// JSON encodes a response body, and panics if it cannot. It leaves <, > and & unescaped, since
// responses are never treated as HTML, and escapes the C1 controls U+0080 to U+009F, which some
// terminals interpret.
func JSON(body any) []byte {
	switch body := body.(type) {
	case *Result:
		return body.Append(make([]byte, 0, 192))
	case Encoded:
		return body
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(body); err != nil {
		panic(fmt.Sprintf("reply: encode %T: %v", body, err))
	}
	text := bytes.TrimSuffix(b.Bytes(), []byte("\n"))
	if bytes.IndexByte(text, 0xC2) >= 0 { // the first UTF-8 byte of every C1 control
		text = c1Controls.ReplaceAllFunc(text, func(c []byte) []byte { return fmt.Appendf(nil, `\u%04x`, c[1]) })
	}
	return text
}

var c1Controls = regexp.MustCompile(`[\x{80}-\x{9f}]`)

// Seconds is a duration shown as seconds with at most three decimals. It rounds down, so
// that a lease never appears longer than it is.
type Seconds time.Duration

// MarshalJSON writes s as a number.
func (s Seconds) MarshalJSON() ([]byte, error) { return s.Append(nil), nil }

func (s Seconds) String() string { return string(s.Append(nil)) }

// Append appends s as a JSON number.
func (s Seconds) Append(dst []byte) []byte {
	ms := max(time.Duration(s), 0).Milliseconds()
	dst = strconv.AppendInt(dst, ms/1000, 10)
	if ms%1000 == 0 {
		return dst
	}
	dst = append(dst, '.', '0'+byte(ms/100%10), '0'+byte(ms/10%10), '0'+byte(ms%10))
	return bytes.TrimRight(dst, "0")
}

// Ticket is a ticket shown as 32 lower-case hex digits.
type Ticket locks.Ticket

// MarshalText writes t in hex.
func (t Ticket) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, t[:]), nil }

// Truncate cuts text to at most limit bytes of valid UTF-8.
func Truncate(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}
