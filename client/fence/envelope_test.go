package fence_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"

	"holdfast/client/fence"
)

func newFakeS3(t *testing.T) fence.Store {
	server := httptest.NewServer(new(fakeBucket))
	t.Cleanup(server.Close)
	return httpStore{server.URL, server.Client()}
}

func readPayload(t *testing.T, s fence.Store) string {
	t.Helper()
	o, err := s.Get(t.Context(), "o")
	checkErr(t, err, nil)
	body, err := fence.Payload(o.Body)
	checkErr(t, err, nil)
	return string(body)
}

func checkErr(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func appendText(text string) func([]byte) ([]byte, error) {
	return func(old []byte) ([]byte, error) { return append(old, text...), nil }
}

// createPlain creates an object without an envelope, whose fence is only in its metadata.
func createPlain(ctx context.Context, s fence.Store, name string, token uint64, change func([]byte) ([]byte, error)) error {
	body, _ := change(nil)
	return s.Put(ctx, name, fence.Object{Body: body, Token: token})
}

func TestUnchangedPayloadRaisesTheFence(t *testing.T) { checkUnchangedPayload(t, newFakeS3) }

// A reads, B writes the same payload with a higher token, A writes.
func checkUnchangedPayload(t *testing.T, newStore func(*testing.T) fence.Store) {
	for _, create := range []updateFunc{createPlain, fence.UpdateEnvelope} {
		ctx, s := t.Context(), newStore(t)
		checkErr(t, create(ctx, s, "o", 1, appendText("a")), nil)
		checkErr(t, fence.UpdateEnvelope(ctx, s, "o", 8, func([]byte) ([]byte, error) {
			return []byte("stale"), fence.UpdateEnvelope(ctx, s, "o", 16, appendText(""))
		}), fence.ErrStale)
		if got := readPayload(t, s); got != "a" {
			t.Errorf("payload %q", got)
		}
	}
}

// retryingStore loses the response to its first Put and repeats the request, as an SDK does.
type retryingStore struct {
	fence.Store
	beforeRetry func()
}

func (s *retryingStore) Put(ctx context.Context, name string, o fence.Object) error {
	if s.beforeRetry != nil {
		s.Store.Put(ctx, name, o)
		s.beforeRetry()
		s.beforeRetry = nil
	}
	return s.Store.Put(ctx, name, o)
}

func TestRepeatedPutAppliesOnce(t *testing.T) { checkRepeatedPut(t, newFakeS3) }

func checkRepeatedPut(t *testing.T, newStore func(*testing.T) fence.Store) {
	for laterWrites, want := range map[int]error{0: nil, 63: nil, 64: fence.ErrUncertain} {
		s := newStore(t)
		checkErr(t, fence.UpdateEnvelope(t.Context(), &retryingStore{s, func() {
			for range laterWrites {
				checkErr(t, fence.UpdateEnvelope(t.Context(), s, "o", 16, appendText("")), nil)
			}
		}}, "o", 8, appendText("a")), want)
		if got := readPayload(t, s); got != "a" {
			t.Errorf("payload %q", got)
		}
	}
}

func TestConversionToAnEnvelope(t *testing.T) {
	ctx, s := t.Context(), newFakeS3(t)
	checkErr(t, createPlain(ctx, s, "o", 16, appendText("a\n")), nil)
	checkErr(t, fence.UpdateEnvelope(ctx, s, "o", 8, appendText("stale")), fence.ErrStale)
	checkErr(t, fence.UpdateEnvelope(ctx, s, "o", 16, appendText("b")), nil)
	if got := readPayload(t, s); got != "a\nb" {
		t.Errorf("payload %q", got)
	}
	if _, err := fence.Payload([]byte("holdfast-fence/1 {\nx")); err == nil {
		t.Error("a damaged envelope was accepted")
	}
}

// bodyOnlyStore drops the metadata, as some tools do when they copy an object.
type bodyOnlyStore struct{ fence.Store }

func (s bodyOnlyStore) Put(ctx context.Context, name string, o fence.Object) error {
	o.Token = 0
	return s.Store.Put(ctx, name, o)
}

func TestEnvelopeKeepsTheFenceWithoutMetadata(t *testing.T) {
	ctx, s := t.Context(), bodyOnlyStore{newFakeS3(t)}
	checkErr(t, fence.UpdateEnvelope(ctx, s, "o", 16, appendText("a")), nil)
	checkErr(t, fence.UpdateEnvelope(ctx, s, "o", 8, appendText("stale")), fence.ErrStale)
	checkErr(t, fence.UpdateEnvelope(ctx, s, "o", 16, appendText("b")), nil)
	if got := readPayload(t, s); got != "ab" {
		t.Errorf("payload %q", got)
	}
}
