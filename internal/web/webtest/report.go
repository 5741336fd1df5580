package webtest

import (
	"errors"
	"regexp"
	"strconv"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

// reported is the set of violations that have failed a test. It is global, because one test may
// load several contracts.
var reported sync.Map

type violation struct {
	t    testing.TB
	text string
}

// report fails t if the exchange violates the document, unless t has already failed for the same
// reason.
func (c *Contract) report(t testing.TB, x *Exchange) {
	err := c.Check(x)
	if err == nil {
		return
	}
	if _, repeated := reported.LoadOrStore(violation{t, err.Error()}, true); !repeated {
		t.Errorf("%v\nfirst seen with %v", err, x)
	}
}

// locationPrefix matches the location with which the JSON Schema validator starts a reason.
var locationPrefix = regexp.MustCompile(`^(error at "[^"]*": )?at '[^']*': `)

// describe returns a phrase for each innermost cause of err. where names the validated value. It
// avoids SchemaError.Error, which prints the whole schema and value for every cause.
func describe(where string, err error) (phrases []string) {
	if err == nil {
		return nil
	}
	if causes, ok := errors.AsType[openapi3.MultiError](err); ok {
		for _, cause := range causes {
			phrases = append(phrases, describe(where, cause)...)
		}
		return phrases
	}
	reason := err.Error()
	if e, ok := errors.AsType[*openapi3.SchemaError](err); ok {
		for _, name := range e.JSONPointer() {
			if _, err := strconv.Atoi(name); err == nil {
				where += "[]" // without the index, all elements give the same phrase
			} else {
				where += "." + name
			}
		}
		reason = locationPrefix.ReplaceAllString(e.Reason, "")
	}
	return []string{where + ": " + reason}
}
