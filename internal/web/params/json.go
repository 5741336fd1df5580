package params

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strings"
	"sync"

	"holdfast/internal/web/reply"
)

// jsonScanner reads one JSON object. Unlike encoding/json, jsontext rejects invalid UTF-8 and lone
// surrogates; replacing them would make distinct lock keys collide.
type jsonScanner struct {
	dec  jsontext.Decoder
	in   bytes.Buffer
	text string // a copy of the input; values are substrings of it
}

var scannerPool = sync.Pool{New: func() any { return new(jsonScanner) }}

// AppendJSON appends the members of the JSON object in text to fields. The result does not alias
// text.
func AppendJSON(fields []Field, text []byte) (_ []Field, errResp *reply.Response) {
	s := scannerPool.Get().(*jsonScanner)
	defer scannerPool.Put(s)
	s.in.Reset()
	s.in.Write(text)
	s.text = string(text)
	s.dec.Reset(&s.in, jsontext.AllowDuplicateNames(true)) // addField rejects duplicates with a better message
	if open, _ := s.dec.ReadToken(); open.Kind() != '{' {
		return nil, reply.Fail(reply.BadRequest, "expected a JSON object")
	}
	for s.dec.PeekKind() != '}' {
		name, err := s.readValue()
		if err != nil {
			if n := len(fields); n > 0 && !strings.HasPrefix(s.remainingInput(), ",") { // the error is at the end of the previous value
				return nil, syntaxError(fields[n-1].Name, err)
			}
			return nil, syntaxError("", err)
		}
		v, err := s.readValue()
		if err != nil {
			return nil, syntaxError(name.text, err)
		}
		if fields, errResp = addField(fields, Field{name.text, v}); errResp != nil {
			return nil, errResp
		}
	}
	if s.remainingInput() != "}" {
		return nil, reply.Fail(reply.BadRequest, "unexpected data after the JSON object")
	}
	return fields, nil
}

func (s *jsonScanner) remainingInput() string {
	return strings.Trim(s.text[s.dec.InputOffset():], " \t\r\n")
}

func (s *jsonScanner) readValue() (Value, error) {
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
