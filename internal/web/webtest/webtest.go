// Package webtest has helpers for tests of the HTTP port. Its main part checks that every response
// that a test sees conforms to the OpenAPI document.
package webtest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

// Contract checks HTTP exchanges against an OpenAPI document. It is safe for concurrent use.
type Contract struct{ doc *openapi3.T }

// Load parses and validates an OpenAPI document, such as web.OpenAPI. Its schemas are open for later
// releases, but the Contract refuses a field that they do not list.
func Load(document []byte) (*Contract, error) {
	c, err := LoadAsPublished(document)
	if err != nil {
		return nil, err
	}
	for _, schema := range c.ResponseObjects() {
		schema.AdditionalProperties.Has = new(false)
	}
	return c, nil
}

// LoadAsPublished is like Load, but accepts whatever a client generated from the document would.
func LoadAsPublished(document []byte) (*Contract, error) {
	loader := openapi3.NewLoader()
	doc, err := loader.LoadFromData(document)
	if err != nil {
		return nil, fmt.Errorf("load the OpenAPI document: %w", err)
	}
	if err := doc.Validate(loader.Context); err != nil {
		return nil, fmt.Errorf("validate the OpenAPI document: %w", err)
	}
	return &Contract{doc}, nil
}

// MustLoad is like Load, but fails the test on an error.
func MustLoad(t testing.TB, document []byte) *Contract {
	t.Helper()
	c, err := Load(document)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Document returns the parsed document. Callers must not modify it.
func (c *Contract) Document() *openapi3.T { return c.doc }

// ResponseObjects returns the schemas of the objects in responses, by names such as "Cluster" and, for
// one that is defined inside another, "Raft.members".
func (c *Contract) ResponseObjects() map[string]*openapi3.Schema {
	objects := map[string]*openapi3.Schema{}
	var collect func(name string, s *openapi3.SchemaRef)
	collect = func(name string, s *openapi3.SchemaRef) {
		if s == nil || s.Ref != "" {
			return
		}
		for field, property := range s.Value.Properties {
			objects[name] = s.Value
			collect(name+"."+field, property)
		}
		for _, alternative := range s.Value.OneOf {
			collect(name, alternative)
		}
		collect(name, s.Value.Items)
	}
	for name, s := range c.doc.Components.Schemas {
		if !strings.HasSuffix(name, "Request") {
			collect(name, s)
		}
	}
	return objects
}

// Exchange is one HTTP request and its response.
type Exchange struct {
	Method, Path, Query string
	RequestType         string // Content-Type
	RequestBody         []byte
	Status              int
	Header              http.Header
	Body                []byte
}

// String returns the start of the request and of the response, on one line.
func (x *Exchange) String() string {
	return fmt.Sprintf("request %.80s?%.80s %#.80q, response %#.160q", x.Path, x.Query, x.RequestBody, bytes.TrimSpace(x.Body))
}

// Check returns an error if the exchange violates the document. The error is one line, with the
// route, the status and what is wrong.
func (c *Contract) Check(x *Exchange) error {
	route := c.findRoute(x.Path)
	var found []string
	if op, response := c.lookupSpec(route, x); response == nil {
		found = append(found, "the document has no such response")
	} else {
		found = describe("response", checkHeaders(x, response))
		if op != nil && x.Status < 300 {
			found = append(found, describe("request", checkRequest(x, op))...)
		}
		if x.Method != http.MethodHead && x.Status != http.StatusSwitchingProtocols {
			found = append(found, describe("response", checkBody(x, response))...)
		}
	}
	if len(found) == 0 {
		return nil
	}
	slices.Sort(found)
	return fmt.Errorf("%s %s %d violates openapi.json: %s", x.Method, cmp.Or(route, x.Path), x.Status, strings.Join(slices.Compact(found), "; "))
}

// fallbackResponses names, by status, the response components allowed for paths and methods that
// the document does not define.
var fallbackResponses = map[int]string{
	http.StatusForbidden: "NotAllowed", http.StatusNotFound: "NotFound", http.StatusMethodNotAllowed: "MethodNotAllowed",
	http.StatusMisdirectedRequest: "UnknownHost", http.StatusInternalServerError: "Internal",
}

// lookupSpec returns the documented operation of an exchange and the documented response for its
// status. Either may be nil.
func (c *Contract) lookupSpec(route string, x *Exchange) (*openapi3.Operation, *openapi3.Response) {
	method := x.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	if item := c.doc.Paths.Value(route); item != nil {
		if op := item.GetOperation(method); op != nil {
			if r := op.Responses.Status(x.Status); r != nil {
				return op, r.Value
			}
			return op, nil
		}
	} else if x.Status == http.StatusMethodNotAllowed {
		return nil, nil
	}
	if r := c.doc.Components.Responses[fallbackResponses[x.Status]]; r != nil {
		return nil, r.Value
	}
	return nil, nil
}

// findRoute returns the path or template in the document that matches a path, or "". A template's
// final parameter matches any one segment.
func (c *Contract) findRoute(path string) string {
	path = strings.TrimSuffix(path, "/")
	if c.doc.Paths.Value(path) != nil {
		return path
	}
	for template := range c.doc.Paths.Map() {
		prefix, _, isTemplate := strings.Cut(template, "{")
		if rest, ok := strings.CutPrefix(path, prefix); ok && isTemplate && rest != "" && !strings.Contains(rest, "/") {
			return template
		}
	}
	return ""
}

// securityHeaders are the headers that every response must have.
var securityHeaders = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
	"X-Content-Type-Options":  "nosniff",
	"Referrer-Policy":         "same-origin",
}

func checkHeaders(x *Exchange, response *openapi3.Response) error {
	for _, name := range slices.Sorted(maps.Keys(securityHeaders)) {
		if got := x.Header.Get(name); got != securityHeaders[name] {
			return fmt.Errorf("header %s is %q", name, got)
		}
	}
	for name, h := range response.Headers {
		if h.Value.Required && x.Header.Get(name) == "" {
			return fmt.Errorf("header %s is missing", name)
		}
	}
	return nil
}

// checkRequest checks that a request that the server accepted is valid according to the document.
func checkRequest(x *Exchange, op *openapi3.Operation) error {
	query, err := url.ParseQuery(x.Query)
	if err != nil {
		return fmt.Errorf("the server accepted a malformed query: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if op.Parameters.GetByInAndName("query", name) == nil {
			return fmt.Errorf("the server accepted the undocumented parameter %q", name)
		}
	}
	kind, _, _ := strings.Cut(x.RequestType, ";")
	body := bytes.TrimSpace(bytes.TrimPrefix(x.RequestBody, []byte("\ufeff")))
	if len(body) == 0 || kind != "application/json" {
		return nil
	}
	if op.RequestBody == nil {
		return errors.New("the server accepted a body, but none is documented")
	}
	return checkFields(op.RequestBody.Value.Content.Get(kind).Schema.Value, query, body)
}

// checkFields checks a JSON body, whose required fields may also come from the query. As the
// document's introduction says, any field may also be a string or, if optional, null.
func checkFields(schema *openapi3.Schema, query url.Values, body []byte) error {
	var fields map[string]any
	if err := json.Unmarshal(body, &fields); err != nil {
		return err
	}
	for _, name := range schema.Required {
		if fields[name] == nil && !query.Has(name) {
			return fmt.Errorf("the server accepted it without the required field %q", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		v, property := fields[name], schema.Properties[name]
		if property == nil {
			return fmt.Errorf("the server accepted the undocumented field %q", name)
		}
		_, isText := v.(string)
		isOmitted := (v == nil || v == "") && !slices.Contains(schema.Required, name)
		if (isText && !property.Value.Type.Is("string")) || isOmitted {
			continue
		}
		if err := property.Value.VisitJSON(v, openapi3.EnableJSONSchema2020()); err != nil {
			return errors.New(strings.Join(describe(name, err), "; "))
		}
	}
	return nil
}

func checkBody(x *Exchange, response *openapi3.Response) error {
	full := x.Header.Get("Content-Type")
	kind, _, _ := strings.Cut(full, ";")
	media := response.Content.Get(kind)
	if media == nil {
		return fmt.Errorf("content type %q is not documented", full)
	}
	if !strings.HasSuffix(kind, "json") {
		return media.Schema.Value.VisitJSON(string(x.Body), openapi3.EnableJSONSchema2020())
	}
	if err := validateJSON(media.Schema, x.Body); err != nil || kind != "application/problem+json" {
		return err
	}
	var problem struct {
		Status int
		Type   string
		Code   string
	}
	if err := json.Unmarshal(x.Body, &problem); err != nil {
		return err
	}
	if problem.Status != x.Status || problem.Type != "/problems/"+problem.Code {
		return errors.New("the problem contradicts its status or its type")
	}
	return nil
}

func validateJSON(schema *openapi3.SchemaRef, text []byte) error {
	var v any
	d := json.NewDecoder(bytes.NewReader(text))
	if err := d.Decode(&v); err != nil {
		return err
	}
	if _, err := d.Token(); err != io.EOF {
		return errors.New("something follows the JSON value")
	}
	return schema.Value.VisitJSON(v, openapi3.EnableJSONSchema2020())
}
