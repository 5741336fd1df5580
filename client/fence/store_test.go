package fence_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"testing"

	"holdfast/client/fence"
)

// httpStore is a Store for S3 and compatible services. It has a bucket's URL and a client that
// signs requests.
type httpStore struct {
	url    string
	client *http.Client
}

const tokenHeader = "X-Amz-Meta-Fencing-Token"

func (s httpStore) Get(ctx context.Context, name string) (fence.Object, error) {
	resp, err := s.do(ctx, http.MethodGet, name, nil, nil)
	if err != nil {
		return fence.Object{}, err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		token, _ := strconv.ParseUint(resp.Header.Get(tokenHeader), 10, 64) // 0 if the object has no fence yet
		body, err := io.ReadAll(resp.Body)
		return fence.Object{Body: body, Token: token, Version: resp.Header.Get("ETag")}, err
	case http.StatusNotFound:
		return fence.Object{}, nil
	}
	return fence.Object{}, errors.New(resp.Status)
}

func (s httpStore) Put(ctx context.Context, name string, o fence.Object) error {
	header := http.Header{tokenHeader: {strconv.FormatUint(o.Token, 10)}}
	if o.Version == "" {
		header.Set("If-None-Match", "*")
	} else {
		header.Set("If-Match", o.Version)
	}
	resp, err := s.do(ctx, http.MethodPut, name, header, o.Body)
	if err != nil {
		return err
	}
	resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusPreconditionFailed, http.StatusConflict:
		return fence.ErrChanged
	}
	return errors.New(resp.Status)
}

func (s httpStore) do(ctx context.Context, method, name string, header http.Header, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, s.url+"/"+name, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, header)
	return s.client.Do(req)
}

// fakeBucket simulates S3 with a single object. As in S3, the ETag is the MD5 of the body and
// ignores the metadata.
type fakeBucket struct {
	mu      sync.Mutex // guards the fields below
	body    []byte
	token   string
	version int // 0 if the object does not exist
}

func (b *fakeBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	etag := fmt.Sprintf(`"%x"`, md5.Sum(b.body))
	switch {
	case b.version == 0 && (r.Method == http.MethodGet || r.Header.Get("If-Match") != ""):
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodGet:
		w.Header().Set("ETag", etag)
		w.Header().Set(tokenHeader, b.token)
		w.Write(b.body)
	case b.version == 0 && r.Header.Get("If-None-Match") == "*", b.version > 0 && r.Header.Get("If-Match") == etag:
		b.body, _ = io.ReadAll(r.Body)
		b.token = r.Header.Get(tokenHeader)
		b.version++
	default:
		w.WriteHeader(http.StatusPreconditionFailed)
	}
}

// conflictingStore fails every Put with ErrChanged.
type conflictingStore struct{ fence.Store }

func (conflictingStore) Get(context.Context, string) (fence.Object, error) {
	return fence.Object{}, nil
}
func (conflictingStore) Put(context.Context, string, fence.Object) error { return fence.ErrChanged }

// diskFullStore fails every Put with "disk full".
type diskFullStore struct{ conflictingStore }

func (diskFullStore) Put(context.Context, string, fence.Object) error { return errors.New("disk full") }

func TestUpdateGivesUp(t *testing.T) {
	same := func(old []byte) ([]byte, error) { return old, nil }
	for store, want := range map[fence.Store]string{
		conflictingStore{}: `put object "o": the object has changed 100 times in a row: does somebody write it without the lock?`,
		diskFullStore{}:    `put object "o": disk full`,
	} {
		if err := fence.UpdateEnvelope(t.Context(), store, "o", 1, same); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	broken := errors.New("broken")
	if err := fence.UpdateEnvelope(t.Context(), diskFullStore{}, "o", 1, func([]byte) ([]byte, error) { return nil, broken }); err != broken {
		t.Errorf("got %v", err)
	}
}
