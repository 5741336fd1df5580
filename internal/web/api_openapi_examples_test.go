package web

import (
	"encoding/json"
	"fmt"
	"maps"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"holdfast/internal/locks"
	"holdfast/internal/web/reply"
)

// exampleRefusals has the problem that an example gets from an unused single node. No example can
// know a fencing token or a ticket, and one that set a ticket would give all its readers one grant.
// None names a real node, or trying it would switch a cluster over or remove a member.
var exampleRefusals = map[string]string{
	"release": reply.NotHolder, "extend": reply.NotHolder, "forceRelease": reply.HolderChanged,
	"cancel": reply.NoSuchTicket, "removeWaiter": reply.NoSuchTicket,
	"handoff": reply.BadRequest, "removeMember": reply.NotRemovable,
}

// Every request body has an example that a node accepts.
func TestRequestExamples(t *testing.T) {
	// kin-openapi drops the keywords beside a $ref, so the examples of fields are read from the text.
	var doc struct {
		Components struct {
			Schemas map[string]struct {
				Properties map[string]struct{ Examples []any }
			}
		}
	}
	if err := json.Unmarshal(OpenAPI, &doc); err != nil {
		t.Fatal(err)
	}
	for path, item := range openAPIContract.Document().Paths.Map() {
		for _, op := range item.Operations() {
			if op.RequestBody == nil {
				continue
			}
			checkQueryIsNotPrefilled(t, op)
			// For a form, Swagger UI ignores the body's example. It sends every field, with the field's
			// first example or else a value such as "string".
			prefilled := map[string]any{}
			schemaName := strings.TrimPrefix(op.RequestBody.Value.Content.Get("application/json").Schema.Ref, "#/components/schemas/")
			for name, field := range doc.Components.Schemas[schemaName].Properties {
				if len(field.Examples) == 0 {
					t.Errorf("%s.%s has no example", schemaName, name)
					continue
				}
				prefilled[name] = field.Examples[0]
			}
			for mediaType, media := range op.RequestBody.Value.Content {
				t.Run(op.OperationID+" "+mediaType, func(t *testing.T) {
					example, ok := media.Example.(map[string]any)
					if !ok {
						t.Fatal("the body has no example")
					}
					checkExample(t, path, mediaType, example, exampleRefusals[op.OperationID])
					checkExample(t, path, mediaType, prefilled, exampleRefusals[op.OperationID])
				})
			}
		}
	}
}

// checkQueryIsNotPrefilled fails if Swagger UI would send a field in the query as well as in the body.
func checkQueryIsNotPrefilled(t *testing.T, op *openapi3.Operation) {
	for _, ref := range op.Parameters {
		p := ref.Value
		if p.Example != nil || len(p.Examples) > 0 || p.Schema.Value.Example != nil || p.Schema.Value.Default != nil {
			t.Errorf("%s: the parameter %s has an example or a default, so it would be sent twice", op.OperationID, p.Name)
		}
	}
}

// checkExample sends fields to a new node, which must respond with the problem refusal, or with 200
// if that is empty. If they have a fencing token or a ticket, they must then succeed with a real one.
func checkExample(t *testing.T, path, mediaType string, fields map[string]any, refusal string) {
	t.Helper()
	s := newServer(t, Config{}, nil)
	if path != "/v1/pool/add" { // as its example does
		s.runCommand(nil, locks.Origin{}, locks.Command{Op: locks.OpAddResources, Key: []byte("phones"), Resources: []string{"pixel-1", "pixel-2"}})
	}
	h := openAPIContract.Handler(t, s.Handler())
	post := func(path string, fields map[string]any, wantStatus int) (response map[string]any) {
		t.Helper()
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, newExampleRequest(path, mediaType, fields))
		if err := json.Unmarshal(rec.Body.Bytes(), &response); err != nil || rec.Code != wantStatus {
			t.Fatalf("%s %v: status %d, want %d: %s", path, fields, rec.Code, wantStatus, rec.Body)
		}
		return response
	}
	hasTicket := fields["ticket"] != nil && fields["ticket"] != ""
	if refusal == "" {
		post(path, fields, http.StatusOK)
		if hasTicket {
			t.Errorf("%v: everyone who copies this ticket would share one grant", fields)
		}
		return
	}
	if got := post(path, fields, reply.Kinds[refusal].Status)["code"]; got != refusal {
		t.Errorf("%v: got %v, want %s", fields, got, refusal)
	}
	fields = maps.Clone(fields)
	acquire := map[string]any{"key": fields["key"], "lease": 30, "poll": 0}
	switch {
	case fields["token"] != nil:
		fields["token"] = post(acquirePath, acquire, http.StatusOK)["token"]
	case hasTicket:
		post(acquirePath, acquire, http.StatusOK)
		fields["ticket"] = post(acquirePath, acquire, http.StatusAccepted)["ticket"]
	default:
		return // it needs a cluster
	}
	post(path, fields, http.StatusOK)
}

func newExampleRequest(path, mediaType string, fields map[string]any) *http.Request {
	form := url.Values{}
	for name, value := range fields {
		if number, ok := value.(float64); ok {
			value = strconv.FormatFloat(number, 'f', -1, 64)
		}
		form.Set(name, fmt.Sprint(value))
	}
	var body strings.Builder
	switch mediaType {
	case "application/json":
		json.NewEncoder(&body).Encode(fields)
	case "application/x-www-form-urlencoded":
		body.WriteString(form.Encode())
	case "multipart/form-data":
		parts := multipart.NewWriter(&body)
		for name := range form {
			parts.WriteField(name, form.Get(name))
		}
		parts.Close()
		mediaType = parts.FormDataContentType()
	default:
		panic("cannot encode " + mediaType)
	}
	r := httptest.NewRequest("POST", "http://localhost"+path, strings.NewReader(body.String()))
	r.Header.Set("Content-Type", mediaType)
	return r
}
