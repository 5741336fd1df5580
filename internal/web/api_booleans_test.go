package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

// The server accepts every spelling of a boolean in every encoding, and the OpenAPI document allows
// it too, so that a gateway that validates requests lets it through.
func TestBooleanSpellings(t *testing.T) {
	h := openAPIContract.Handler(t, newServer(t, Config{}, nil).Handler())
	schema := openAPIContract.Document().Components.Schemas["BooleanInput"].Value
	send := func(method, target, contentType, body string) string {
		t.Helper()
		r, rec := httptest.NewRequest(method, "http://localhost"+target, strings.NewReader(body)), httptest.NewRecorder()
		if contentType != "" {
			r.Header.Set("Content-Type", contentType)
		}
		if h.ServeHTTP(rec, r); rec.Code != http.StatusOK {
			t.Errorf("%s %s: %d %s", target, body, rec.Code, rec.Body)
		}
		return rec.Body.String()
	}
	keys := 0
	for want, spellings := range map[bool]string{
		true:  `true 1 "true" "1" "yes" "on" "t" "y" "True" "YES"`,
		false: `false 0 "false" "0" "no" "off" "f" "n" "False" "OFF"`,
	} {
		for literal := range strings.FieldsSeq(spellings) {
			var value any
			if err := json.Unmarshal([]byte(literal), &value); err != nil {
				t.Fatal(err)
			}
			if err := schema.VisitJSON(value, openapi3.EnableJSONSchema2020()); err != nil {
				t.Errorf("the document refuses %s", literal)
			}
			field := fmt.Sprint("shared=", value)
			for _, request := range []struct{ query, contentType, body string }{
				{query: "&" + field},
				{contentType: "application/x-www-form-urlencoded", body: field},
				{contentType: "application/json", body: `{"shared": ` + literal + `}`},
			} {
				keys++
				send("POST", fmt.Sprint("/v1/acquire?lease=30&key=", keys, request.query), request.contentType, request.body)
				if got := send("GET", fmt.Sprint("/v1/lock?key=", keys), "", ""); strings.Contains(got, `"mode":"shared"`) != want {
					t.Errorf("%+v: %s", request, got)
				}
			}
			if got := send("GET", fmt.Sprint("/readyz?verbose=", value), "", ""); strings.Contains(got, `"checks"`) != want {
				t.Errorf("verbose=%v: %s", value, got)
			}
		}
	}
}
