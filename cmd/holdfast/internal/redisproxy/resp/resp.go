// Package resp reads and writes RESP, the Redis protocol. It does not use redcon, whose buffer doubles
// whenever it ends within a command. A pipeline of small commands can grow it without limit, so a
// limit on each command from outside is not enough.
package resp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// The limits of a command.
const (
	MaxArgs         = 256
	MaxArgBytes     = 8 << 10 // also limits a script
	MaxCommandBytes = 32 << 10
	MaxLineBytes    = 4 << 10 // the size of the read buffer, which limits an inline command
)

const maxErrorBytes = 512

// A reply is nil, an int64, a string, a []any of replies, an Error, or one of these types.
type (
	Status string
	Map    []any // alternating keys and values
)

// OK is the usual reply to a command that has succeeded.
const OK = Status("OK")

// ParseInt accepts only the canonical form of a number, as Redis does.
func ParseInt(s string) (int64, bool) {
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil && strconv.FormatInt(n, 10) == s
}

// ReadCommand returns the next command, which may be empty. It checks each length before it
// allocates. Malformed input yields an Error, after which r cannot be used.
func ReadCommand(r *bufio.Reader) ([]string, error) {
	line, err := readLine(r)
	if err != nil {
		return nil, err
	}
	count, isArray := strings.CutPrefix(line, "*")
	if !isArray {
		return splitInline(line)
	}
	n, ok := ParseInt(count)
	if !ok {
		return nil, Errorf("ERR Protocol error: invalid multibulk length")
	} else if n > MaxArgs {
		return nil, Unsupported("Protocol error: more than %d arguments", MaxArgs)
	}
	args := make([]string, max(n, 0))
	room := MaxCommandBytes
	for i := range args {
		if args[i], err = readBulk(r, min(room, MaxArgBytes)); err != nil {
			return nil, err
		}
		room -= len(args[i])
	}
	return args, nil
}

func readLine(r *bufio.Reader) (string, error) {
	line, err := r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return "", Unsupported("Protocol error: too big inline request")
	}
	return string(bytes.TrimRight(line, "\r\n")), err
}

// splitInline parses the form of command that health checks and people send.
func splitInline(line string) ([]string, error) {
	args := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == '\t' })
	if len(args) > MaxArgs || strings.ContainsAny(line, `"'`) {
		return nil, Unsupported("Protocol error: an inline command may have %d arguments and no quotes", MaxArgs)
	}
	return args, nil
}

func readBulk(r *bufio.Reader, limit int) (string, error) {
	line, err := readLine(r)
	if err != nil {
		return "", err
	}
	length, isBulk := strings.CutPrefix(line, "$")
	n, ok := ParseInt(length)
	if !isBulk || !ok || n < 0 {
		return "", Errorf("ERR Protocol error: invalid bulk length")
	} else if n > int64(limit) {
		return "", Unsupported("Protocol error: an argument may have %d bytes and a command %d", MaxArgBytes, MaxCommandBytes)
	}
	b := make([]byte, n+2)
	if _, err := io.ReadFull(r, b); err != nil {
		return "", err
	}
	if string(b[n:]) != "\r\n" {
		return "", Errorf("ERR Protocol error: expected CRLF after an argument")
	}
	return string(b[:n]), nil
}

// lineBreaks keeps the text of a client or script from ending a one-line reply.
var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// AppendReply appends a reply in version 2 or 3 of the protocol.
func AppendReply(b []byte, reply any, protocol int64) []byte {
	var elements []any
	switch r := reply.(type) {
	case nil:
		if protocol == 3 {
			return append(b, "_\r\n"...)
		}
		return append(b, "$-1\r\n"...)
	case int64:
		return fmt.Appendf(b, ":%d\r\n", r)
	case string:
		return fmt.Appendf(b, "$%d\r\n%s\r\n", len(r), r)
	case Status:
		return fmt.Appendf(b, "+%s\r\n", lineBreaks.Replace(string(r)))
	case Error:
		return fmt.Appendf(b, "-%s\r\n", lineBreaks.Replace(r.Text[:min(len(r.Text), maxErrorBytes)]))
	case Map:
		if protocol != 3 {
			return AppendReply(b, []any(r), protocol)
		}
		b, elements = fmt.Appendf(b, "%%%d\r\n", len(r)/2), r
	case []any:
		b, elements = fmt.Appendf(b, "*%d\r\n", len(r)), r
	default:
		panic(fmt.Sprintf("%T is not a reply", reply))
	}
	for _, element := range elements {
		b = AppendReply(b, element, protocol)
	}
	return b
}
