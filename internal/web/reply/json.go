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

// JSON encodes a response body, and panics if it cannot. It leaves <, > and & unescaped, since
// responses are never treated as HTML, and escapes the C1 controls U+0080 to U+009F, which some
// terminals interpret.
func JSON(body any) []byte {
	if r, ok := body.(*Result); ok {
		return r.Append(make([]byte, 0, 192))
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
func (s Seconds) MarshalJSON() ([]byte, error) { return s.appendTo(nil), nil }

func (s Seconds) String() string { return string(s.appendTo(nil)) }

func (s Seconds) appendTo(dst []byte) []byte {
	ms := max(time.Duration(s), 0).Milliseconds()
	if ms%1000 == 0 { // the usual case, and much cheaper
		return strconv.AppendInt(dst, ms/1000, 10)
	}
	return strconv.AppendFloat(dst, float64(ms)/1000, 'f', -1, 64)
}

// Ticket is a ticket shown as 32 lower-case hex digits.
type Ticket locks.Ticket

// MarshalText writes t in hex.
func (t Ticket) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, t[:]), nil }

// Truncate cuts text to at most limit bytes of valid UTF-8.
func Truncate(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}
