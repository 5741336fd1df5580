package params

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"mime/multipart"
	"strings"
	"unicode/utf8"

	"holdfast/internal/web/reply"
)

// appendMultipart appends the parts of a multipart form. A part with a file name counts as a field
// too, because some libraries give every part one.
func appendMultipart(fields []Field, body []byte, t contentType) ([]Field, *reply.Response) {
	// The reader takes a body that ends within a part's header for complete.
	if t.boundary == "" || !bytes.Contains(body, []byte("--"+t.boundary+"--")) {
		return nil, reply.Fail(reply.BadRequest, "the multipart form does not end with the boundary that Content-Type names")
	}
	parts := multipart.NewReader(bytes.NewReader(body), t.boundary)
	for {
		part, err := parts.NextPart()
		if err == io.EOF {
			return fields, nil
		}
		if err != nil {
			return nil, malformedMultipart()
		}
		field, errResp := readPart(part, t.charset)
		if errResp == nil {
			fields, errResp = addField(fields, field)
		}
		if errResp != nil {
			return nil, errResp
		}
	}
}

// malformedMultipart omits the reader's error, which quotes the body.
func malformedMultipart() *reply.Response {
	return reply.Fail(reply.BadRequest, "the multipart form is malformed: each part needs a boundary line, a Content-Disposition header and an empty line, all ending in CRLF")
}

func readPart(part *multipart.Part, formCharset string) (Field, *reply.Response) {
	text, err := io.ReadAll(part)
	if err != nil || !utf8.ValidString(part.FormName()) {
		return Field{}, malformedMultipart()
	}
	field := Field{part.FormName(), Text(string(text))}
	switch encoding := strings.ToLower(part.Header.Get("Content-Transfer-Encoding")); encoding {
	case "", "7bit", "8bit", "binary": // NextPart has decoded quoted-printable
	default:
		return field, reply.Fail(reply.UnsupportedType, fmt.Sprintf("unsupported Content-Transfer-Encoding %q: send the parts unencoded", encoding))
	}
	charset := cmp.Or(parseContentType(part.Header.Get("Content-Type")).charset, formCharset)
	if errResp := checkCharset(charset, field.text); errResp != nil {
		return field, errResp
	}
	if !utf8.Valid(text) {
		return field, reply.Invalid(field.Name, "is not valid UTF-8")
	}
	return field, nil
}
