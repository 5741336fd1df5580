package params

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/go-json-experiment/json/jsontext"

	"holdfast/internal/web/reply"
)

// scanner reads one JSON object. Unlike encoding/json, jsontext rejects invalid UTF-8 and
// lone surrogates; replacing them would make two different keys one.
type scanner struct {
	dec  jsontext.Decoder
	in   bytes.Buffer
	text string // a copy of the input, of which values are substrings
}

var scanners = sync.Pool{New: func() any { return new(scanner) }}

// AppendJSON appends the members of a JSON object. They do not refer to text.
func AppendJSON(fields []Field, text []byte) (_ []Field, refusal *reply.Response) {
	s := scanners.Get().(*scanner)
	defer scanners.Put(s)
	s.in.Reset()
	s.in.Write(text)
	s.text = string(text)
	s.dec.Reset(&s.in, jsontext.AllowDuplicateNames(true)) // add refuses them, by name
	if open, _ := s.dec.ReadToken(); open.Kind() != '{' {
		return nil, reply.Fail(reply.BadRequest, "expected a JSON object")
	}
	for s.dec.PeekKind() != '}' {
		name, err := s.value()
		if err != nil {
			if n := len(fields); n > 0 && !strings.HasPrefix(s.rest(), ",") { // the previous value has a bad ending
				return nil, syntaxError(fields[n-1].Name, err)
			}
			return nil, syntaxError("", err)
		}
		v, err := s.value()
		if err != nil {
			return nil, syntaxError(name.text, err)
		}
		if fields, refusal = add(fields, Field{name.text, v}); refusal != nil {
			return nil, refusal
		}
	}
	if s.rest() != "}" {
		return nil, reply.Fail(reply.BadRequest, "unexpected data after the JSON object")
	}
	return fields, nil
}

func (s *scanner) rest() string { return strings.Trim(s.text[s.dec.InputOffset():], " \t\r\n") }

func (s *scanner) value() (Value, error) {
	raw, err := s.dec.ReadValue()
	if err != nil {
		return Value{}, err
	}
	end := int(s.dec.InputOffset())
	text := s.text[end-len(raw) : end]
	switch raw.Kind() {
	case '0':
		return Value{kindNumber, text}, nil
	case 't', 'f':
		return Value{kindBool, text}, nil
	case 'n':
		return Value{kind: kindNull}, nil
	case '[':
		return Value{kindArray, text}, nil
	case '{':
		return Value{kindObject, text}, nil
	}
	if !strings.Contains(text, `\`) {
		return Value{kindString, text[1 : len(text)-1]}, nil
	}
	unquoted, err := jsontext.AppendUnquote(nil, raw)
	return Value{kindString, string(unquoted)}, err
}

func syntaxError(field string, err error) *reply.Response {
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return reply.Invalid(field, fmt.Sprintf("invalid JSON at byte %d: %v", e.ByteOffset, e.Err))
	}
	return reply.Invalid(field, "invalid JSON: "+err.Error())
}
