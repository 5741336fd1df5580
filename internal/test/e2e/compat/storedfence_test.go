//go:build linux

package compat

import (
	"context"
	"errors"
	"testing"

	"holdfast/client/fence"
)

type objectStore map[string]fence.Object

func (s objectStore) Get(_ context.Context, name string) (fence.Object, error) { return s[name], nil }

func (s objectStore) Put(_ context.Context, name string, o fence.Object) error {
	s[name] = o
	return nil
}

// An object keeps its payload and its fence, with an envelope or without, and the SQL table its layout.
func TestStoredFences(t *testing.T) {
	forEachStoredSet(t, sinceFirstRelease, func(t *testing.T, set storedSet) {
		const token, payload = 20, "line\nline\n" // as testdata/fence writes them
		var stored struct {
			Table   string
			Objects objectStore
		}
		readJSON(t, set.path("fence.json"), &stored)
		if stored.Table != fence.CreateTable {
			t.Errorf("existing tables need a migration from %q to %q", stored.Table, fence.CreateTable)
		}
		if len(stored.Objects) == 0 {
			t.Fatal("the set has no objects")
		}
		for name, object := range stored.Objects {
			if name == "envelope" { // so that only the envelope has the fence
				object.Token = 0
				stored.Objects[name] = object
			}
			if got, err := fence.Payload(object.Body); string(got) != payload || err != nil {
				t.Errorf("%s has the payload %q, %v", name, got, err)
			}
			keep := func(old []byte) ([]byte, error) { return old, nil }
			if err := fence.UpdateEnvelope(t.Context(), stored.Objects, name, token-1, keep); !errors.Is(err, fence.ErrStale) {
				t.Errorf("%s: a stale holder gets %v", name, err)
			}
			if err := fence.UpdateEnvelope(t.Context(), stored.Objects, name, token, keep); err != nil {
				t.Errorf("%s: the last holder gets %v", name, err)
			}
			if got, err := fence.Payload(stored.Objects[name].Body); string(got) != payload || err != nil {
				t.Errorf("after an update, %s has the payload %q, %v", name, got, err)
			}
		}
	})
}
