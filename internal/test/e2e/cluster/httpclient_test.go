//go:build linux

package cluster

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/internal/test/harness"
)

// httpClient is a loadClient that works like a script: it uses net/http, follows redirects,
// long-polls with a ticket, and tries the next node if one is unreachable or not serving.
type httpClient struct {
	history   *history
	cluster   *testCluster
	name      string
	http      *http.Client
	nodeIndex atomic.Int32 // index of the node to use, modulo the cluster size
}

const (
	longPollDuration = time.Second // how long one long poll waits for the grant
	longPollSlack    = time.Second // extra time before an unresponsive node is skipped
)

func newHTTPClient(h *history, s *testCluster, name string) *httpClient {
	p := &httpClient{history: h, cluster: s, name: name}
	p.http = &http.Client{Timeout: longPollDuration + longPollSlack, Transport: &http.Transport{DialContext: s.dial, MaxIdleConnsPerHost: 16}}
	return p
}

func (p *httpClient) close() { p.http.CloseIdleConnections() }

// lockResponse is any response of the HTTP lock API.
type lockResponse struct {
	statusCode int
	Status     any    `json:"status"`
	Token      uint64 `json:"token"`
	Code       string `json:"code"`
	Detail     string `json:"detail"`
}

// post tries the nodes in turn until one responds with a status below 500.
func (p *httpClient) post(ctx context.Context, path string, form url.Values) (got lockResponse, node string, retried bool, err error) {
	for end := time.Now().Add(harness.Timeout); ctx.Err() == nil; sleepCtx(ctx, redialDelay) {
		if time.Now().After(end) {
			return got, "", retried, fmt.Errorf("%w: last %d %s %v", errGaveUp, got.statusCode, got.Detail, err)
		}
		at := p.nodeIndex.Load()
		got, node, err = p.postOnce(ctx, p.cluster.nodes[int(at)%len(p.cluster.nodes)].url()+path, form)
		if err == nil && got.statusCode < 500 {
			return got, node, retried, nil
		}
		retried = retried || err != nil && !errors.Is(err, syscall.ECONNREFUSED)
		p.nodeIndex.CompareAndSwap(at, at+1)
	}
	return got, "", retried, context.Cause(ctx)
}

func (p *httpClient) postOnce(ctx context.Context, to string, form url.Values) (got lockResponse, node string, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, strings.NewReader(form.Encode()))
	if err != nil {
		return got, "", err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := p.http.Do(r)
	if err != nil {
		return got, "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return got, "", err
	}
	if err := json.Unmarshal(body, &got); err != nil {
		return got, "", fmt.Errorf("%d %.100q: %w", answer.StatusCode, body, err)
	}
	got.statusCode = answer.StatusCode
	return got, answer.Request.URL.Hostname(), nil
}

func (p *httpClient) acquire(ctx context.Context, key string, lease time.Duration) (*grantRecord, heldLock, error) {
	var ticket [16]byte
	rand.Read(ticket[:])
	form := url.Values{
		"key": {key}, "lease": {lease.String()}, "poll": {longPollDuration.String()},
		"ticket": {hex.EncodeToString(ticket[:])}, "owner": {p.name},
	}
	a := &grantRecord{client: p.name, key: key, lease: lease, hasTicket: true, sentAt: p.history.now()}
	for {
		got, node, _, err := p.post(ctx, "/v1/acquire", form)
		switch {
		case err != nil:
			return nil, nil, err
		case got.statusCode == http.StatusAccepted:
			if a.queuedAt == 0 {
				a.queuedAt = p.history.now()
			}
		case got.statusCode != http.StatusOK:
			return nil, nil, fmt.Errorf("acquire %q got the response %d %s %s", key, got.statusCode, got.Code, got.Detail)
		default:
			a.grantedAt, a.token, a.node = p.history.now(), got.Token, node
			return a, &httpHold{p, key, got.Token}, nil
		}
	}
}

type httpHold struct {
	client *httpClient
	key    string
	token  uint64
}

func (l *httpHold) release(ctx context.Context) (holds, retried bool, err error) {
	return l.postWithToken(ctx, "/v1/release", url.Values{})
}

func (l *httpHold) extend(ctx context.Context, lease time.Duration) (holds, retried bool, err error) {
	return l.postWithToken(ctx, "/v1/extend", url.Values{"lease": {lease.String()}})
}

func (l *httpHold) postWithToken(ctx context.Context, path string, form url.Values) (holds, retried bool, err error) {
	form.Set("key", l.key)
	form.Set("token", fmt.Sprint(l.token))
	got, _, retried, err := l.client.post(ctx, path, form)
	switch {
	case err != nil:
		return false, retried, err
	case got.statusCode == http.StatusOK:
		return true, retried, nil
	case got.Code == "not-holder":
		return false, retried, nil
	}
	return false, retried, fmt.Errorf("%s of %q got the response %d %s %s", path, l.key, got.statusCode, got.Code, got.Detail)
}
