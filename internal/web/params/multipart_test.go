package params

import (
	"bytes"
	"mime/multipart"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// FuzzMultipart checks that a form that mime/multipart writes is read back exactly or, if its
// charset is in doubt, rejected; and that no part of it is taken for a whole form.
func FuzzMultipart(f *testing.F) {
	f.Add("job", "", uint(0))
	f.Add(" a+b%2F;\r\n--", "UTF-8", uint(70))
	f.Add("é", "utf8", uint(9))
	f.Add("é", "ISO-8859-1", uint(30))
	f.Add("\xe9", "", uint(1))
	f.Fuzz(func(t *testing.T, value, charset string, cut uint) {
		var body bytes.Buffer
		w := multipart.NewWriter(&body)
		w.WriteField("key", value)
		w.WriteField("lease", "5")
		w.Close()
		kind := contentType{multipartType, charset, w.Boundary()}
		ok := utf8.ValidString(value) && (isUTF8(charset) || len(value) == utf8.RuneCountInString(value))
		got, errResp := appendMultipart(nil, body.Bytes(), kind)
		if (errResp == nil) != ok || ok && !slices.Equal(got, []Field{{"key", Text(value)}, {"lease", Text("5")}}) {
			t.Fatalf("%q in %q: %v, %v", value, charset, got, errResp)
		}
		whole := strings.TrimSpace(body.String())
		if got, errResp := appendMultipart(nil, []byte(whole[:cut%uint(len(whole))]), kind); errResp == nil {
			t.Fatalf("a truncated form gives %v", got)
		}
	})
}
