package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/cmd/server/internal/config"
	"holdfast/cmd/server/internal/testenv"
	"holdfast/internal/locks"
	"holdfast/wire"
)

// limitCase brings a daemon to one of its limits.
type limitCase struct {
	value string                                         // of the setting, small enough to be reached
	label string                                         // of limit_rejections_total
	reach func(t *testing.T, d *started) (said []string) // what was told, over each way in
}

// limitCases has every setting that is a limit. TestEveryLimit fails for one that is missing.
var limitCases = map[string]limitCase{
	"HOLDFAST_MAX_LEASE": {"30s", "lease", func(t *testing.T, d *started) []string {
		r := acquireOf("a")
		r.LeaseMS = 30_001
		return []string{refused(dial(t, d.native, ""), r), post(t, d, "key=a&lease=31")}
	}},
	"HOLDFAST_MAX_KEYS": {"1", "keys", func(t *testing.T, d *started) []string {
		c := dial(t, d.native, "")
		c.acquire("a")
		return []string{refused(c, acquireOf("b")), post(t, d, "key=b")}
	}},
	"HOLDFAST_MAX_KEY_BYTES": {"1KiB", "key_bytes", func(t *testing.T, d *started) []string {
		c, long := dial(t, d.native, ""), strings.Repeat("k", 600)
		c.acquire(long)
		return []string{refused(c, acquireOf("b"+long)), post(t, d, "key=b"+long)}
	}},
	"HOLDFAST_MAX_HOLDERS": {"1", "all_holders", func(t *testing.T, d *started) []string {
		c, r := dial(t, d.native, ""), acquireOf("a")
		r.Flags |= wire.FlagShared
		c.do(r)
		return []string{refused(c, r), post(t, d, "key=a&shared=true"), secondOverWebSocket(t, d, "b")}
	}},
	"HOLDFAST_MAX_OWNER_BYTES": {"1KiB", "owner_bytes", func(t *testing.T, d *started) []string {
		for _, key := range []string{"a", "b"} {
			ask(t, "POST", "http://"+d.http+"/v1/acquire?key="+key+"&owner="+strings.Repeat(key, 255))
		}
		return []string{refused(dial(t, d.native, ""), acquireOf("c")), post(t, d, "key=c")}
	}},
	"HOLDFAST_MAX_WAITERS":         {"1", "waiters", secondWaiter},
	"HOLDFAST_MAX_WAITERS_PER_KEY": {"1", "waiters_per_key", secondWaiter},
	"HOLDFAST_MAX_PENDING": {"1", "pending", func(t *testing.T, d *started) []string {
		c := dial(t, d.native, "")
		c.acquire("a")
		c.send(acquireOf("a"))
		return []string{refused(c, acquireOf("a")), secondOverWebSocket(t, d, "a")}
	}},
	"HOLDFAST_MAX_REQUESTS_PER_ADDRESS":    {"1", "requests_per_address", tooManyRequests},
	"HOLDFAST_MAX_CONNECTIONS":             {"1", "connections", secondConnection},
	"HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS": {"1", "connections_per_address", secondConnection},
	"HOLDFAST_MAX_BUFFER_BYTES": {"64KiB", "buffers", func(t *testing.T, d *started) []string {
		dial(t, d.native, "").acquire("a")
		for range 2 { // in ordered mode, the responses behind a waiter are held back
			waiter, try := acquireOf("a"), acquireOf("a")
			try.Flags |= wire.FlagTry
			frames := wire.AppendRequest(nil, &waiter)
			for range 300 {
				frames = wire.AppendRequest(frames, &try)
			}
			dial(t, d.native, "").conn.Write(frames)
		}
		return []string{fmt.Sprint(d.await(t, "slow client disconnected"))}
	}},
	"HOLDFAST_OUTPUT_LIMIT": {"64KiB", "output", func(t *testing.T, d *started) []string {
		neverRead(t, dial(t, d.native, ""))
		return []string{fmt.Sprint(d.await(t, "slow client disconnected"))} // who does not read can't be told
	}},
}

// Each limit can be reached, names its setting to whoever reaches it, and is counted.
func TestEveryLimit(t *testing.T) {
	testenv.Set(t)
	var all []string
	for _, s := range config.Load(config.Sources{}).WebConfig().UI.Settings {
		if strings.HasPrefix(s.Name, "HOLDFAST_MAX_") || strings.HasSuffix(s.Name, "_LIMIT") {
			all = append(all, s.Name)
		}
	}
	if cases := slices.Sorted(maps.Keys(limitCases)); !slices.Equal(slices.Sorted(slices.Values(all)), cases) {
		t.Fatalf("the limits are %v, and there are cases for %v", all, cases)
	}
	labels := []string{"holders", "pipelined", "prefixes", "views"} // no settings of their own: see TestMostHolders, and package web
	for _, name := range all {
		c := limitCases[name]
		labels = append(labels, c.label)
		t.Run(name, func(t *testing.T) {
			d := startHere(t, name+"="+c.value)
			said := c.reach(t, d)
			for _, text := range said {
				if !regexp.MustCompile(name + `\b`).MatchString(text) {
					t.Errorf("the setting is not named in %q", text)
				}
			}
			if n := rejections(t, d)[c.label]; n < len(said) {
				t.Errorf("%d rejections are counted as %q, after %q", n, c.label, said)
			}
		})
	}
	slices.Sort(labels)
	if shown := slices.Sorted(maps.Keys(rejections(t, startHere(t)))); !slices.Equal(shown, labels) {
		t.Errorf("limit_rejections_total has %v, and the limits are %v", shown, labels)
	}
}

// One key has room for 65,535 holders, whatever is set.
func TestMostHolders(t *testing.T) {
	d := startHere(t, "HOLDFAST_MAX_PENDING=100000")
	c := dial(t, d.native, "")
	r := acquireOf("a")
	r.Flags |= wire.FlagShared
	var all []byte
	for range locks.MaxHolders + 1 {
		all = wire.AppendRequest(all, &r)
	}
	go c.conn.Write(all)
	for range locks.MaxHolders {
		if got := c.read(); got.Status != wire.StatusGranted {
			t.Fatalf("answered %+v", got)
		}
	}
	if got := c.read(); got.Code != wire.CodeLimit || !strings.Contains(string(got.Message), "65535") {
		t.Errorf("one more was answered %+v", got)
	}
	if n := rejections(t, d)["holders"]; n != 1 {
		t.Errorf("%d rejections are counted", n)
	}
}

func acquireOf(key string) wire.Request {
	return wire.Request{Op: wire.OpAcquire, Key: []byte(key), LeaseMS: 30_000}
}

// refused makes a request that must be, and returns what the server says.
func refused(c *client, r wire.Request) string {
	c.t.Helper()
	got := c.do(r)
	if got.Status != wire.StatusError {
		c.t.Fatalf("answered %+v", got)
	}
	return string(got.Message)
}

// post makes an acquire that must be refused, over HTTP.
func post(t *testing.T, d *started, query string) string {
	t.Helper()
	status, body := ask(t, "POST", "http://"+d.http+"/v1/acquire?"+query)
	if status != http.StatusTooManyRequests && status != http.StatusBadRequest {
		t.Fatalf("answered %d %s", status, body)
	}
	return body
}

func secondWaiter(t *testing.T, d *started) []string {
	c := dial(t, d.native, "")
	c.acquire("a")
	c.send(acquireOf("a"))
	return []string{refused(c, acquireOf("a")), post(t, d, "key=a")}
}

// secondOverWebSocket has one acquire wait, and returns what is said to the next.
func secondOverWebSocket(t *testing.T, d *started, key string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	ws, _, err := websocket.Dial(ctx, "ws://"+d.http+"/v1/ws", &websocket.DialOptions{
		Subprotocols: []string{"holdfast.v1"}, HTTPClient: &http.Client{Transport: transport},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer ws.CloseNow()
	for id := range 2 {
		if err := ws.Write(ctx, websocket.MessageText, fmt.Appendf(nil, `{"op":"acquire","id":%d,"key":%q}`, id+1, key)); err != nil {
			t.Fatal(err)
		}
	}
	for {
		_, text, err := ws.Read(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), `"status":"error"`) {
			return string(text)
		}
	}
}

// tooManyRequests asks until it is refused: on a slow machine a second may pass between two requests.
func tooManyRequests(t *testing.T, d *started) (said []string) {
	c := dial(t, d.native, "")
	for i := 0; len(said) == 0; i++ {
		if r := c.do(acquireOf(fmt.Sprint("native-", i))); r.Status == wire.StatusError {
			said = append(said, string(r.Message))
		}
	}
	for i := 0; len(said) == 1; i++ {
		if status, body := ask(t, "POST", fmt.Sprintf("http://%s/v1/acquire?key=http-%d", d.http, i)); status == http.StatusTooManyRequests {
			said = append(said, body)
		}
	}
	return append(said, secondOverWebSocket(t, d, "ws"))
}

// secondConnection has one connection, and returns what is said to others on each port.
func secondConnection(t *testing.T, d *started) []string {
	first := dial(t, d.native, "")
	defer first.conn.Close()
	second := connect(t, d.native).read()
	third := connect(t, d.http)
	io.WriteString(third.conn, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
	answer, err := io.ReadAll(third.r)
	if err != nil && len(answer) == 0 {
		t.Fatal(err)
	}
	return []string{string(second.Message), string(answer)}
}

// neverRead sends requests until the connection is cut.
func neverRead(t *testing.T, c *client) {
	t.Helper()
	var pings []byte
	for range 1000 {
		pings = wire.AppendRequest(pings, &wire.Request{Op: wire.OpPing, ID: 1})
	}
	for {
		if _, err := c.conn.Write(pings); err != nil {
			if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
				t.Fatal("the connection was not cut")
			}
			return
		}
	}
}

var rejection = regexp.MustCompile(`(?m)^holdfast_limit_rejections_total\{limit="(\w+)"\} (\d+)$`)

// rejections are those that the metrics show, by limit.
func rejections(t *testing.T, d *started) map[string]int {
	t.Helper()
	for end := time.Now().Add(patience); time.Now().Before(end); {
		status, body, err := tryAsk(t, "GET", "http://"+d.http+"/metrics")
		if err != nil || status != http.StatusOK {
			continue // no place is free yet
		}
		all := map[string]int{}
		for _, found := range rejection.FindAllStringSubmatch(body, -1) {
			var n int
			fmt.Sscan(found[2], &n)
			all[found[1]] = n
		}
		return all
	}
	t.Fatal("no metrics are to be had")
	return nil
}

// A client that is disconnected for the buffer limit gets no response, so the log has to name the setting.
func TestBufferLimitIsLoggedOnTheHTTPPort(t *testing.T) {
	const start = "POST /v1/acquire HTTP/1.1\r\nHost: localhost\r\n"
	const upgrade = "GET /v1/ws HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
	padding := strings.Repeat(" ", 40_000)
	for name, incomplete := range map[string]string{
		"header":    start + strings.Repeat("A: b\r\n", 500),
		"body":      start + "Content-Type: application/json\r\nContent-Length: 60000\r\n\r\n" + padding,
		"WebSocket": upgrade + "\x01\xfe\x9c\x40\x00\x00\x00\x00" + padding, // the first fragment of a message
	} {
		t.Run(name, func(t *testing.T) {
			d := startHere(t, "HOLDFAST_MAX_BUFFER_BYTES=64KiB")
			for range 2 {
				conn, err := net.Dial("tcp", d.http)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				rest, isUpgrade := strings.CutPrefix(incomplete, upgrade)
				if isUpgrade {
					io.WriteString(conn, upgrade)
					conn.Read(make([]byte, 1))
				}
				io.WriteString(conn, rest)
			}
			if line := fmt.Sprint(d.await(t, "slow client disconnected")); !strings.Contains(line, "HOLDFAST_MAX_BUFFER_BYTES") {
				t.Error(line)
			}
		})
	}
}
