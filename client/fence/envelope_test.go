package fence_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"

	"holdfast/client/fence"
)

func newS3(t *testing.T) fence.Store {
	server := httptest.NewServer(new(bucket))
	t.Cleanup(server.Close)
	return webStore{server.URL, server.Client()}
}

func payload(t *testing.T, s fence.Store) string {
	t.Helper()
	o, err := s.Get(t.Context(), "o")
	expect(t, err, nil)
	body, err := fence.Payload(o.Body)
	expect(t, err, nil)
	return string(body)
}

func expect(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func add(text string) func([]byte) ([]byte, error) {
	return func(old []byte) ([]byte, error) { return append(old, text...), nil }
}

// A reads, B writes the same payload with a higher token, A writes.
func TestUnchangedPayloadRaisesTheFence(t *testing.T) {
	for _, create := range []updateFunc{fence.Update, fence.UpdateEnvelope} {
		ctx, s := t.Context(), newS3(t)
		expect(t, create(ctx, s, "o", 1, add("a")), nil)
		expect(t, fence.UpdateEnvelope(ctx, s, "o", 8, func([]byte) ([]byte, error) {
			return []byte("stale"), fence.UpdateEnvelope(ctx, s, "o", 16, add(""))
		}), fence.ErrStale)
		if got := payload(t, s); got != "a" {
			t.Errorf("payload %q", got)
		}
	}
}

// retrying loses the response to its first Put and repeats the request, as an SDK does.
type retrying struct {
	fence.Store
	meanwhile func()
}

func (s *retrying) Put(ctx context.Context, name string, o fence.Object) error {
	if s.meanwhile != nil {
		s.Store.Put(ctx, name, o)
		s.meanwhile()
		s.meanwhile = nil
	}
	return s.Store.Put(ctx, name, o)
}

func TestRepeatedPutAppliesOnce(t *testing.T) {
	for _, c := range []struct {
		update      updateFunc
		laterWrites int
		want        error
	}{
		{fence.Update, 0, fence.ErrUncertain},
		{fence.UpdateEnvelope, 0, nil}, {fence.UpdateEnvelope, 63, nil}, {fence.UpdateEnvelope, 64, fence.ErrUncertain},
	} {
		s := newS3(t)
		expect(t, c.update(t.Context(), &retrying{s, func() {
			for range c.laterWrites {
				expect(t, c.update(t.Context(), s, "o", 16, add("")), nil)
			}
		}}, "o", 8, add("a")), c.want)
		if got := payload(t, s); got != "a" {
			t.Errorf("payload %q", got)
		}
	}
}

func TestConversionToAnEnvelope(t *testing.T) {
	ctx, s := t.Context(), newS3(t)
	expect(t, fence.Update(ctx, s, "o", 16, add("a\n")), nil)
	if o, _ := s.Get(ctx, "o"); string(o.Body) != "a\n" {
		t.Errorf("Update stored %q", o.Body)
	}
	expect(t, fence.UpdateEnvelope(ctx, s, "o", 8, add("stale")), fence.ErrStale)
	expect(t, fence.UpdateEnvelope(ctx, s, "o", 16, add("b")), nil)
	if err := fence.Update(ctx, s, "o", 24, add("c")); err == nil || payload(t, s) != "a\nb" {
		t.Errorf("Update of an envelope: %v, payload %q", err, payload(t, s))
	}
	if _, err := fence.Payload([]byte("holdfast-fence/1 {\nx")); err == nil {
		t.Error("a damaged envelope was accepted")
	}
}

// withoutMetadata is a store that keeps only the body, as some tools do when they copy an object.
type withoutMetadata struct{ fence.Store }

func (s withoutMetadata) Put(ctx context.Context, name string, o fence.Object) error {
	o.Token = 0
	return s.Store.Put(ctx, name, o)
}

func TestEnvelopeKeepsTheFenceWithoutMetadata(t *testing.T) {
	ctx, s := t.Context(), withoutMetadata{newS3(t)}
	expect(t, fence.UpdateEnvelope(ctx, s, "o", 16, add("a")), nil)
	expect(t, fence.UpdateEnvelope(ctx, s, "o", 8, add("stale")), fence.ErrStale)
	expect(t, fence.UpdateEnvelope(ctx, s, "o", 16, add("b")), nil)
	if got := payload(t, s); got != "ab" {
		t.Errorf("payload %q", got)
	}
}
