package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/daemon/certs/certstest"
	"holdfast/internal/daemon/config"
	"holdfast/internal/locks"
	"holdfast/internal/test/harness"
	"holdfast/internal/test/testenv"
	"holdfast/wire"
)

// limitCase describes how to make a daemon exceed one limit.
type limitCase struct {
	settingValue string                                                // a value of the setting that is easy to exceed
	metricLabel  string                                                // the limit's label in limit_rejections_total
	exceed       func(t *testing.T, d *testDaemon) (messages []string) // returns the error message on each transport
}

// limitCases has a case for every limit setting. TestEveryLimit fails if one is missing.
var limitCases = map[string]limitCase{
	"HOLDFAST_MAX_LEASE": {"30s", "lease", func(t *testing.T, d *testDaemon) []string {
		r := acquireRequest("a")
		r.LeaseMS = 30_001
		return []string{harness.Dial(t, d.nativeAddr, "").MustBeRefused(r), refusedHTTPAcquire(t, d, "key=a&lease=31")}
	}},
	"HOLDFAST_MAX_KEYS": {"1", "keys", func(t *testing.T, d *testDaemon) []string {
		c := harness.Dial(t, d.nativeAddr, "")
		c.MustAcquire("a", time.Minute)
		return []string{c.MustBeRefused(acquireRequest("b")), refusedHTTPAcquire(t, d, "lease=30&key=b")}
	}},
	"HOLDFAST_MAX_KEY_BYTES": {"1KiB", "key_bytes", func(t *testing.T, d *testDaemon) []string {
		c, long := harness.Dial(t, d.nativeAddr, ""), strings.Repeat("k", 600)
		c.MustAcquire(long, time.Minute)
		return []string{c.MustBeRefused(acquireRequest("b" + long)), refusedHTTPAcquire(t, d, "lease=30&key=b"+long)}
	}},
	"HOLDFAST_MAX_HOLDERS": {"1", "all_holders", func(t *testing.T, d *testDaemon) []string {
		c, r := harness.Dial(t, d.nativeAddr, ""), acquireRequest("a")
		r.Flags |= wire.FlagShared
		c.Do(r)
		return []string{c.MustBeRefused(r), refusedHTTPAcquire(t, d, "lease=30&key=a&shared=true"), refusedWebSocketAcquire(t, d, "b")}
	}},
	"HOLDFAST_MAX_OWNER_BYTES": {"1KiB", "owner_bytes", func(t *testing.T, d *testDaemon) []string {
		for _, key := range []string{"a", "b"} {
			httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?lease=30&key="+key+"&owner="+strings.Repeat(key, 255))
		}
		return []string{harness.Dial(t, d.nativeAddr, "").MustBeRefused(acquireRequest("c")), refusedHTTPAcquire(t, d, "lease=30&key=c")}
	}},
	"HOLDFAST_MAX_WAITERS":         {"1", "waiters", exceedWaiterLimit},
	"HOLDFAST_MAX_WAITERS_PER_KEY": {"1", "waiters_per_key", exceedWaiterLimit},
	"HOLDFAST_MAX_PENDING": {"1", "pending", func(t *testing.T, d *testDaemon) []string {
		c := harness.Dial(t, d.nativeAddr, "")
		c.MustAcquire("a", time.Minute)
		c.Send(acquireRequest("a"))
		return []string{c.MustBeRefused(acquireRequest("a")), refusedWebSocketAcquire(t, d, "a")}
	}},
	"HOLDFAST_MAX_REQUESTS_PER_ADDRESS":    {"1", "requests_per_address", exceedRequestRate},
	"HOLDFAST_MAX_CONNECTIONS":             {"1", "connections", exceedConnectionLimit},
	"HOLDFAST_MAX_CONNECTIONS_PER_ADDRESS": {"1", "connections_per_address", exceedConnectionLimit},
	"HOLDFAST_MAX_BUFFER_BYTES": {"64KiB", "buffers", func(t *testing.T, d *testDaemon) []string {
		harness.Dial(t, d.nativeAddr, "").MustAcquire("a", time.Minute)
		for range 2 { // in ordered mode, the responses behind a waiter are held back
			waiter, try := acquireRequest("a"), acquireRequest("a")
			try.Flags |= wire.FlagTry
			frames := wire.AppendRequest(nil, &waiter)
			for range 300 {
				frames = wire.AppendRequest(frames, &try)
			}
			harness.Dial(t, d.nativeAddr, "").Net.Write(frames)
		}
		return []string{fmt.Sprint(d.awaitLog(t, "slow client disconnected"))}
	}},
	"HOLDFAST_OUTPUT_LIMIT": {"64KiB", "output", func(t *testing.T, d *testDaemon) []string {
		floodWithoutReading(t, harness.Dial(t, d.nativeAddr, ""))
		return []string{fmt.Sprint(d.awaitLog(t, "slow client disconnected"))} // a client that does not read gets no error message
	}},
}

// Each limit can be exceeded, names its setting in the error, and is counted in the metrics.
func TestEveryLimit(t *testing.T) {
	testenv.Set(t)
	var all []string
	for _, s := range config.Load(config.Sources{}).WebConfig().UI.Settings {
		if s.Name == "HOLDFAST_MAX_CLUSTER_VERSION" { // not a limit on clients
			continue
		}
		if strings.HasPrefix(s.Name, "HOLDFAST_MAX_") || strings.HasSuffix(s.Name, "_LIMIT") {
			all = append(all, s.Name)
		}
	}
	if cases := slices.Sorted(maps.Keys(limitCases)); !slices.Equal(slices.Sorted(slices.Values(all)), cases) {
		t.Fatalf("the limits are %v, and there are cases for %v", all, cases)
	}
	labels := []string{"disk", "holders", "pipelined", "prefixes", "views"} // limits without a setting: see fulldisk_linux_test.go, TestMaxHoldersPerKey and package web
	for _, name := range all {
		c := limitCases[name]
		labels = append(labels, c.metricLabel)
		t.Run(name, func(t *testing.T) {
			d := startInProcess(t, name+"="+c.settingValue)
			messages := c.exceed(t, d)
			for _, text := range messages {
				if !regexp.MustCompile(name + `\b`).MatchString(text) {
					t.Errorf("the setting is not named in %q", text)
				}
			}
			if !strings.Contains(name, "CONNECTIONS") && !strings.Contains(name, "REQUESTS") { // those refuse the view too
				_, view := httpRequest(t, "GET", "http://"+d.httpAddr+"/v1/cluster")
				want := slices.Contains([]string{"keys", "key_bytes", "all_holders", "owner_bytes"}, c.metricLabel)
				if strings.Contains(view, `"key_limit":"`+name+`"`) != want {
					t.Errorf("want that it leaves no room for a new key: %t; got %s", want, view)
				}
			}
			if n := rejectionCounts(t, d)[c.metricLabel]; n < len(messages) {
				t.Errorf("%d rejections are counted as %q, after %q", n, c.metricLabel, messages)
			}
		})
	}
	slices.Sort(labels)
	if shown := slices.Sorted(maps.Keys(rejectionCounts(t, startInProcess(t)))); !slices.Equal(shown, labels) {
		t.Errorf("limit_rejections_total has %v, and the limits are %v", shown, labels)
	}
}

// A key can have at most 65,535 holders, regardless of the settings.
func TestMaxHoldersPerKey(t *testing.T) {
	d := startInProcess(t, "HOLDFAST_MAX_PENDING=100000")
	c := harness.Dial(t, d.nativeAddr, "")
	r := acquireRequest("a")
	r.Flags |= wire.FlagShared
	var all []byte
	for range locks.MaxHolders + 1 {
		all = wire.AppendRequest(all, &r)
	}
	go c.Net.Write(all)
	for range locks.MaxHolders {
		if got := c.Read(); got.Status != wire.StatusGranted {
			t.Fatalf("got the response %+v", got)
		}
	}
	if got := c.Read(); got.Code != wire.CodeLimit || !strings.Contains(string(got.Message), "65535") {
		t.Errorf("one more got the response %+v", got)
	}
	if n := rejectionCounts(t, d)["holders"]; n != 1 {
		t.Errorf("%d rejections are counted", n)
	}
}

func acquireRequest(key string) wire.Request {
	return wire.Request{Op: wire.OpAcquire, Key: []byte(key), LeaseMS: 30_000}
}

// refusedHTTPAcquire sends an HTTP acquire that must fail, and returns the response body.
func refusedHTTPAcquire(t *testing.T, d *testDaemon, query string) string {
	t.Helper()
	status, body := httpRequest(t, "POST", "http://"+d.httpAddr+"/v1/acquire?"+query)
	if status != http.StatusTooManyRequests && status != http.StatusBadRequest {
		t.Fatalf("got the response %d %s", status, body)
	}
	return body
}

func exceedWaiterLimit(t *testing.T, d *testDaemon) []string {
	c := harness.Dial(t, d.nativeAddr, "")
	c.MustAcquire("a", time.Minute)
	c.Send(acquireRequest("a"))
	return []string{c.MustBeRefused(acquireRequest("a")), refusedHTTPAcquire(t, d, "lease=30&key=a")}
}

// refusedWebSocketAcquire sends two acquires of key over a WebSocket, and returns the first error
// response.
func refusedWebSocketAcquire(t *testing.T, d *testDaemon, key string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	ws, _, err := websocket.Dial(ctx, "ws://"+d.httpAddr+"/v1/ws", &websocket.DialOptions{
		Subprotocols: []string{"holdfast.v1"}, HTTPClient: &http.Client{Transport: transport},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer ws.CloseNow()
	for id := range 2 {
		if err := ws.Write(ctx, websocket.MessageText, fmt.Appendf(nil, `{"op":"acquire","lease":30,"id":%d,"key":%q}`, id+1, key)); err != nil {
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

// exceedRequestRate sends requests on each transport until one is refused. Two may not be enough:
// on a slow machine they can be a second apart.
func exceedRequestRate(t *testing.T, d *testDaemon) (messages []string) {
	c := harness.Dial(t, d.nativeAddr, "")
	for i := 0; len(messages) == 0; i++ {
		if r := c.Do(acquireRequest(fmt.Sprint("native-", i))); r.Status == wire.StatusError {
			messages = append(messages, string(r.Message))
		}
	}
	for i := 0; len(messages) == 1; i++ {
		if status, body := httpRequest(t, "POST", fmt.Sprintf("http://%s/v1/acquire?lease=30&key=http-%d", d.httpAddr, i)); status == http.StatusTooManyRequests {
			messages = append(messages, body)
		}
	}
	return append(messages, refusedWebSocketAcquire(t, d, "ws"))
}

// exceedConnectionLimit keeps one connection open, and returns the error that a further one gets on
// each port.
func exceedConnectionLimit(t *testing.T, d *testDaemon) []string {
	first := harness.Dial(t, d.nativeAddr, "")
	defer first.Net.Close()
	second := harness.DialRaw(t, d.nativeAddr).Read()
	third := harness.DialRaw(t, d.httpAddr)
	io.WriteString(third.Net, "GET /v1/node HTTP/1.1\r\nHost: localhost\r\n\r\n")
	answer, err := io.ReadAll(third.Reader)
	if err != nil && len(answer) == 0 {
		t.Fatal(err)
	}
	return []string{string(second.Message), string(answer)}
}

// floodWithoutReading sends pings and reads no responses, until the server disconnects.
func floodWithoutReading(t *testing.T, c *harness.Conn) {
	t.Helper()
	var pings []byte
	for range 1000 {
		pings = wire.AppendRequest(pings, &wire.Request{Op: wire.OpPing, ID: 1})
	}
	for {
		if _, err := c.Net.Write(pings); err != nil {
			if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
				t.Fatal("the client was not disconnected")
			}
			return
		}
	}
}

var rejectionsMetricPattern = regexp.MustCompile(`(?m)^holdfast_limit_rejections_total\{limit="(\w+)"\} (\d+)$`)

// rejectionCounts returns the values of holdfast_limit_rejections_total by label.
func rejectionCounts(t *testing.T, d *testDaemon) map[string]int {
	t.Helper()
	var body string
	harness.Poll(t, "the metrics", func() bool { // the connection limit may still be reached
		status, text, err := tryHTTPRequest(t, "GET", "http://"+d.httpAddr+"/metrics")
		body = text
		return err == nil && status == http.StatusOK
	})
	all := map[string]int{}
	for _, found := range rejectionsMetricPattern.FindAllStringSubmatch(body, -1) {
		var n int
		fmt.Sscan(found[2], &n)
		all[found[1]] = n
	}
	return all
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
			d := startInProcess(t, "HOLDFAST_MAX_BUFFER_BYTES=64KiB")
			for range 2 {
				conn, err := net.Dial("tcp", d.httpAddr)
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
			if line := fmt.Sprint(d.awaitLog(t, "slow client disconnected")); !strings.Contains(line, "HOLDFAST_MAX_BUFFER_BYTES") {
				t.Error(line)
			}
		})
	}
}

// A burst beyond the connection limit gets its 503s, also if it exceeds the spare connections.
func TestBurstAtTheConnectionLimit(t *testing.T) {
	t.Parallel()
	harness.Need(t, "sh")
	for _, descriptors := range []string{"140", "1024"} {
		d := launchCommand(t, exec.Command("sh", "-c", "ulimit -n "+descriptors+` && exec "$0"`, harness.Holdfastd.Path()), "HOLDFAST_MAX_CONNECTIONS=1")
		d.nativeAddr, d.httpAddr = harness.AwaitListening(t, d.log)
		harness.Dial(t, d.nativeAddr, "")
		var burst []net.Conn
		for range 200 {
			nc, err := net.Dial("tcp", d.httpAddr)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { nc.Close() })
			burst = append(burst, nc)
		}
		if code, _ := httpRequest(t, "GET", "http://"+d.httpAddr+"/livez"); code != 200 {
			t.Errorf("/livez gives %d", code)
		}
		for i, nc := range burst {
			nc.SetDeadline(time.Now().Add(harness.Timeout))
			io.WriteString(nc, "POST /v1/acquire?lease=30&key=k HTTP/1.1\r\nHost: localhost\r\n\r\n")
			if got, err := io.ReadAll(nc); !regexp.MustCompile(`(?s)^HTTP/1.1 503 .*Retry-After.*HOLDFAST_MAX_CONNECTIONS`).Match(got) {
				t.Fatalf("%s descriptors: connection %d got %q, %v", descriptors, i, got, err)
			}
		}
	}
}

// A TLS client gets its 503 only after a handshake, so the whole burst needs spare connections.
func TestBurstOverTLSAtTheConnectionLimit(t *testing.T) {
	t.Parallel()
	harness.Need(t, "sh")
	ca := certstest.New(t, "ca")
	cert := ca.Issue(t, certstest.Valid, "127.0.0.1")
	addr, standbyAddr := harness.ReserveAddr(t), harness.ReserveAddr(t)
	client := clientTLSConfig(t, ca)
	client.ServerName = "127.0.0.1"
	for _, tt := range []struct {
		name, descriptors string
		vars              []string
	}{
		{"the limit comes from the descriptors", "256", nil},
		{"clients at the address of a forwarding peer", "1024", []string{
			"HOLDFAST_MAX_CONNECTIONS=10", "HOLDFAST_HTTP_STANDBY=forward", "HOLDFAST_HTTP_ADDR=" + addr, "HOLDFAST_TLS_CA=" + ca.File,
			"HOLDFAST_CLUSTER_SECRET=the-cluster-secret", "HOLDFAST_NATIVE_ADDR=" + harness.ReserveAddr(t),
			"HOLDFAST_PEERS=n1=https://" + addr + ",n2=https://" + standbyAddr,
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cmd := exec.Command("sh", "-c", "ulimit -n "+tt.descriptors+` && exec "$0"`, harness.Holdfastd.Path())
			d := launchCommand(t, cmd, append(tlsEnv(cert), tt.vars...)...)
			d.nativeAddr, d.httpAddr = harness.AwaitListening(t, d.log)
			if tt.vars != nil { // an address is a peer's once it has a link
				own := []string{"HOLDFAST_NODE=n2", "HOLDFAST_HTTP_ADDR=" + standbyAddr, "HOLDFAST_NATIVE_ADDR=" + harness.ReserveAddr(t)}
				standby := startProcess(t, slices.Concat(tlsEnv(cert), tt.vars, own)...)
				harness.Poll(t, "a standby in sync", func() bool {
					_, refusal := getPage(t, standby, "/readyz", client, "")
					return refusal == ""
				})
			}
			connect := func() net.Conn {
				nc, err := tls.Dial("tcp", d.httpAddr, client)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { nc.Close() })
				nc.SetDeadline(time.Now().Add(harness.Timeout))
				return nc
			}
			get := func(nc net.Conn, path string) string {
				fmt.Fprintf(nc, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", path)
				line, _ := bufio.NewReader(nc).ReadString('\n')
				return line
			}
			harness.Poll(t, "an active node", func() bool {
				nc := connect()
				defer nc.Close()
				return strings.Contains(get(nc, "/active"), "200")
			})
			for strings.Contains(get(connect(), "/v1/node"), "200") { // until the limit
			}
			var burst []net.Conn
			for range 100 {
				burst = append(burst, connect())
			}
			for i, nc := range burst {
				if got := get(nc, "/v1/node"); !strings.Contains(got, "503") {
					t.Fatalf("connection %d got %q", i, got)
				}
			}
		})
	}
}
