package params

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"holdfast/internal/web/reply"
)

const (
	// MaxBytes limits the size of a request body or a WebSocket message.
	MaxBytes = 64 << 10
	// maxListBytes replaces MaxBytes for a list of resources. It fits the longest, even with escapes.
	maxListBytes = 1 << 20
	// BodyTimeout is how long a client may take to send a request body.
	BodyTimeout = 10 * time.Second
)

var bodyBufferPool = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// Read parses the query and body of r into a T, or returns an error response.
func (s Schema[T]) Read(w http.ResponseWriter, r *http.Request) (in T, errResp *reply.Response) {
	body := bodyBufferPool.Get().(*bytes.Buffer)
	defer bodyBufferPool.Put(body)
	body.Reset()
	errResp = readBody(body, w, r)
	if errResp != nil {
		return in, errResp
	}
	fields, errResp := appendRequestFields(make([]Field, 0, 8), r, body.Bytes())
	if errResp != nil {
		return in, errResp
	}
	return s.Decode(fields)
}

// Preload reads the body of r into memory, so that a later Read does not wait for the client.
func Preload(w http.ResponseWriter, r *http.Request) (errResp *reply.Response) {
	var body bytes.Buffer
	errResp = readBody(&body, w, r)
	r.Body = io.NopCloser(&body)
	return errResp
}

// appendRequestFields appends the fields of the query and of the body.
func appendRequestFields(fields []Field, r *http.Request, body []byte) ([]Field, *reply.Response) {
	fields, errResp := AppendQuery(fields, r.URL.RawQuery)
	body = bytes.TrimPrefix(body, []byte("\ufeff"))
	content := bytes.TrimSpace(body)
	if errResp != nil || len(content) == 0 {
		return fields, errResp
	}
	// A JSON object is recognized under the default types of curl -d and fetch too. CSRF
	// protection relies on the origin of a request, not on its content type.
	header := r.Header.Get("Content-Type")
	switch t := parseContentType(cmp.Or(header, formType)); {
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		return nil, reply.Fail(reply.BadRequest, "a "+r.Method+" takes query parameters and no body")
	case t.mediaType == jsonType, content[0] == '{' && (t.mediaType == formType || t.mediaType == "text/plain"):
		if !isUTF8(t.charset) { // escapes need no check: they mean the same in every charset
			if errResp := checkCharset(t.charset, string(body)); errResp != nil {
				return nil, errResp
			}
		}
		return AppendJSON(fields, body)
	case t.mediaType == formType:
		return appendForm(fields, string(body), t.charset)
	case t.mediaType == multipartType:
		return appendMultipart(fields, body, t)
	}
	return nil, reply.Fail(reply.UnsupportedType, fmt.Sprintf("unsupported Content-Type %q: send %s, %s or %s", header, jsonType, formType, multipartType))
}

// appendForm appends the fields of a URL-encoded form. Its charset also applies to escaped bytes.
func appendForm(fields []Field, form, charset string) ([]Field, *reply.Response) {
	if !isUTF8(charset) {
		unescaped, _ := url.QueryUnescape(form) // AppendQuery reports an invalid escape
		if errResp := checkCharset(charset, unescaped); errResp != nil {
			return nil, errResp
		}
	}
	return AppendQuery(fields, form)
}

func readBody(body *bytes.Buffer, w http.ResponseWriter, r *http.Request) *reply.Response {
	if enc := r.Header.Get("Content-Encoding"); enc != "" {
		return reply.Fail(reply.UnsupportedType, fmt.Sprintf("unsupported Content-Encoding %q: send the body uncompressed", enc))
	}
	limit := int64(MaxBytes)
	if strings.HasPrefix(r.URL.Path, "/v1/pool/") {
		limit = maxListBytes
	}
	var err error
	switch {
	case r.ContentLength > limit:
		err = &http.MaxBytesError{Limit: limit}
	case r.ContentLength > 0: // net/http reads no more than that
		_, err = body.ReadFrom(r.Body)
	case r.ContentLength < 0:
		_, err = body.ReadFrom(http.MaxBytesReader(w, r.Body, limit))
	}
	if err == nil {
		return nil
	}
	w.Header().Set("Connection", "close") // the rest of the body is unread, so the connection cannot be reused
	if errors.As(err, new(*http.MaxBytesError)) {
		return reply.Fail(reply.TooLarge, fmt.Sprintf("the body is larger than %d bytes", limit))
	}
	return reply.Fail(reply.BadRequest, "the body is incomplete, or took longer than "+BodyTimeout.String())
}

// AppendQuery appends the name=value pairs of a query or form.
func AppendQuery(fields []Field, query string) (_ []Field, errResp *reply.Response) {
	for pair := range strings.SplitSeq(query, "&") {
		if pair == "" {
			continue
		}
		name, text, found := strings.Cut(pair, "=")
		name, err := unescape(name)
		if err != nil {
			return nil, reply.Fail(reply.BadRequest, "a field name "+err.Error())
		}
		v := Value{kind: kindText}
		if !found {
			v.kind = kindBare
		}
		if v.text, err = unescape(text); err != nil {
			return nil, reply.Invalid(name, err.Error())
		}
		if fields, errResp = addField(fields, Field{name, v}); errResp != nil {
			return nil, errResp
		}
	}
	return fields, nil
}

func unescape(s string) (string, error) {
	if strings.Contains(s, ";") {
		return "", errors.New(`contains ";", which some programs treat as "&": write %3B`)
	}
	s, err := url.QueryUnescape(s)
	if err != nil {
		return "", errors.New("contains an invalid escape: % must be followed by two hex digits")
	}
	if !utf8.ValidString(s) {
		return "", errors.New("is not valid UTF-8")
	}
	return s, nil
}
