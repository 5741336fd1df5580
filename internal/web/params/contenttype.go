package params

import (
	"fmt"
	"mime"
	"strings"
	"unicode/utf8"

	"holdfast/internal/web/reply"
)

const (
	jsonType      = "application/json"
	formType      = "application/x-www-form-urlencoded"
	multipartType = "multipart/form-data"
)

// contentType is a parsed Content-Type header. It is zero if the header is malformed.
type contentType struct{ mediaType, charset, boundary string }

func parseContentType(header string) contentType {
	if header == jsonType || header == formType {
		return contentType{mediaType: header}
	}
	t, options, err := mime.ParseMediaType(header)
	if err != nil {
		return contentType{}
	}
	return contentType{t, options["charset"], options["boundary"]}
}

func isUTF8(charset string) bool {
	return charset == "" || strings.EqualFold(charset, "utf-8") || strings.EqualFold(charset, "utf8")
}

// checkCharset rejects text that is labelled with another charset than UTF-8, unless it is ASCII.
// Libraries often send a wrong label, so converting the text could lock the wrong key.
func checkCharset(charset, text string) *reply.Response {
	if isUTF8(charset) || !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return nil
	}
	return reply.Fail(reply.UnsupportedType, fmt.Sprintf("charset %q is accepted only for ASCII text: send UTF-8, with charset=utf-8", charset))
}
