//go:build machines

package machines

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

const (
	ledgerWorkers = 4
	ledgerKeys    = 48

	// emulatedTimeout limits each step of a program that runs under an emulator.
	emulatedTimeout = 5 * time.Minute
)

// ledger acquires and releases locks over HTTP, and remembers what the server has acknowledged.
type ledger struct {
	addr   string
	client *http.Client

	acknowledged atomic.Int64
	keys         [ledgerKeys]keyState // each belongs to one worker
}

type keyState struct {
	token    uint64 // 0 if the key is free
	highest  uint64 // of all its grants
	inDoubt  bool   // the last request may or may not have taken effect
	tokenErr error
}

func newLedger(t *testing.T, addr string) *ledger {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: ledgerWorkers + 1}, Timeout: harness.Timeout}
	t.Cleanup(client.CloseIdleConnections)
	return &ledger{addr: addr, client: client}
}

func (l *ledger) get(path string) ([]byte, error) {
	return readBody(l.client.Get("http://" + l.addr + path))
}

func (l *ledger) post(path, form string) ([]byte, error) {
	return readBody(l.client.Post("http://"+l.addr+path, "application/x-www-form-urlencoded", strings.NewReader(form)))
}

func readBody(response *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", response.Status, body)
	}
	return body, err
}

// during keeps the server busy while f runs.
func (l *ledger) during(f func()) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for first := range ledgerWorkers {
		workers.Go(func() {
			for key := first; ctx.Err() == nil; key = (key + ledgerWorkers) % ledgerKeys {
				if l.keys[key].inDoubt || !l.advance(key) {
					time.Sleep(time.Second) // so that an outage leaves few keys in doubt
				}
			}
		})
	}
	f()
}

// advance releases a held key or acquires a free one, and reports whether that was acknowledged.
func (l *ledger) advance(key int) bool {
	k := &l.keys[key]
	k.inDoubt = true
	var grant struct{ Token uint64 }
	if k.token != 0 {
		if _, err := l.post("/v1/release", fmt.Sprintf("key=%d&token=%d", key, k.token)); err != nil {
			return false
		}
	} else {
		body, err := l.post("/v1/acquire", fmt.Sprintf("key=%d&lease=3600", key))
		if err != nil || json.Unmarshal(body, &grant) != nil {
			return false
		}
		if grant.Token <= k.highest {
			k.tokenErr = fmt.Errorf("key %d got token %d after %d", key, grant.Token, k.highest)
		}
		k.highest = grant.Token
	}
	k.token, k.inDoubt = grant.Token, false
	l.acknowledged.Add(1)
	return true
}

// check waits for a restarted server, and returns an error if it has lost something or exits.
func (l *ledger) check(t *testing.T, server *harness.Process) (err error) {
	t.Helper()
	var body []byte
	await(t, "the list of locks", func() bool {
		body, err = l.get("/v1/locks")
		return err == nil || !server.Running()
	})
	if err != nil {
		return fmt.Errorf("the server did not start:\n%s", server.Log.Text())
	}
	var list struct {
		Items []struct {
			Key   int `json:",string"`
			Token uint64
		}
	}
	if err := json.Unmarshal(body, &list); err != nil {
		t.Fatal(err)
	}
	var tokens [ledgerKeys]uint64
	for _, item := range list.Items {
		tokens[item.Key] = item.Token
	}
	for key, token := range tokens {
		k := l.keys[key]
		err = errors.Join(err, k.tokenErr)
		if !k.allows(token) {
			err = errors.Join(err, fmt.Errorf("key %d has token %d, but %d was acknowledged (0 is free)", key, token, k.token))
		}
		l.keys[key] = keyState{token: token, highest: max(token, k.highest)}
	}
	return err
}

func (k keyState) allows(token uint64) bool {
	if token == k.token {
		return true
	}
	if k.token == 0 {
		return k.inDoubt && token > k.highest
	}
	return k.inDoubt && token == 0
}

// awaitShrinking waits until every key may have changed twice, and a gauge has then fallen.
func (l *ledger) awaitShrinking(t *testing.T, gauge string) {
	t.Helper()
	enough := l.acknowledged.Load() + 2*ledgerKeys
	await(t, "grants and releases", func() bool { return l.acknowledged.Load() >= enough })
	var largest float64
	await(t, gauge+" to fall", func() bool {
		metrics, _ := l.get("/metrics") // a failure leaves nothing to parse
		_, rest, _ := strings.Cut(string(metrics), "\n"+gauge+" ")
		text, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(text, 64)
		largest = max(largest, value)
		return err == nil && value < largest
	})
}

// await is harness.Poll for emulated programs.
func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(emulatedTimeout); !done(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
