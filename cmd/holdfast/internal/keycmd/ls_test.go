package keycmd

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/httpapi"
)

// clientWithSecondPage returns a client of a node whose first page has one key.
func clientWithSecondPage(t *testing.T, secondPage http.HandlerFunc) *httpapi.Client {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("cursor") {
			secondPage(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"items":[{"key":"a"}],"total":2,"next_cursor":"x"}`)
	}))
	t.Cleanup(node.Close)
	c := httpapi.New(httpapi.Config{Bases: []*url.URL{{Scheme: "http", Host: node.Listener.Addr().String()}}, AuthToken: func() string { return "" }})
	t.Cleanup(c.Close)
	return c
}

func TestNextPageIsFetchedDuringOutputAndCanceledIfThatFails(t *testing.T) {
	asked := make(chan struct{})
	c := clientWithSecondPage(t, func(_ http.ResponseWriter, r *http.Request) {
		close(asked)
		<-r.Context().Done()
	})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	_, _, err := forEachPage(ctx, c, &lsFlags{}, func([]jsontext.Value) error {
		select {
		case <-asked:
		case <-ctx.Done():
		}
		return io.ErrClosedPipe
	})
	if !errors.Is(err, io.ErrClosedPipe) || ctx.Err() != nil {
		t.Errorf("got %v; the test's context: %v", err, ctx.Err())
	}
}

func TestFailedPageEndsTheListingAfterThoseBeforeIt(t *testing.T) {
	c := clientWithSecondPage(t, http.NotFound)
	printed := 0
	_, _, err := forEachPage(t.Context(), c, &lsFlags{}, func(items []jsontext.Value) error {
		printed += len(items)
		return nil
	})
	if _, isProblem := errors.AsType[*httpapi.Problem](err); !isProblem || printed != 1 {
		t.Errorf("got %v after %d keys", err, printed)
	}
}

// With a limit, the fetch reads the count of listed keys, which the race detector watches.
func TestOutputFailsWhileALimitedFetchStarts(t *testing.T) {
	c := clientWithSecondPage(t, http.NotFound)
	_, _, err := forEachPage(t.Context(), c, &lsFlags{limit: 2}, func([]jsontext.Value) error { return io.ErrClosedPipe })
	if !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v", err)
	}
}
