package params

import (
	"errors"
	"fmt"
	"strings"

	"holdfast/wire"
)

var (
	resourceParam  = Required("resource", func(in *Lock) *string { return &in.Resource }, Resource)
	resourcesParam = Required("resources", func(in *Lock) *[]string { return &in.Resources }, parseResources)
)

// The schemas of the changes of a pool's list.
var (
	AddOrRemove = Schema[Lock]{keyParam, resourcesParam}
	Disable     = Schema[Lock]{keyParam, resourceParam, Required("reason", func(in *Lock) *string { return &in.Value }, DisableReason)}
	Enable      = Schema[Lock]{keyParam, resourceParam}
)

// Resource accepts the name of a resource.
func Resource(v Value) (string, error) { return parseChecked(v, wire.CheckResource) }

// DisableReason accepts the reason for which a resource is disabled.
func DisableReason(v Value) (string, error) {
	if v.isEmpty() {
		return "", errors.New("is empty")
	}
	return parseChecked(v, wire.CheckReason)
}

// parsePattern accepts the pattern of an acquire. An empty one is none.
func parsePattern(v Value) (string, error) { return parseChecked(v, wire.CheckPattern) }

// parseResources accepts a JSON list of names, also as the text of a form or a query.
func parseResources(v Value) ([]string, error) {
	if v.kind == kindText {
		v.kind = kindArray
	}
	names, err := Strings(v)
	if err != nil || len(names) == 0 {
		return nil, errors.New("must be a JSON list of one or more names")
	}
	for i, name := range names {
		if _, err := Resource(Text(name)); err != nil {
			return nil, fmt.Errorf("name %d: %w", i+1, err)
		}
	}
	return names, nil
}

// parseChecked accepts the text that a check of the native protocol does. Its error leaves the name of
// the field to the caller.
func parseChecked(v Value, check func([]byte) error) (string, error) {
	s, err := String(v)
	if err != nil {
		return "", err
	}
	if err = check([]byte(s)); err != nil {
		_, detail, _ := strings.Cut(err.Error(), ": ")
		return "", errors.New(detail)
	}
	return s, nil
}
