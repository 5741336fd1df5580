package fakeserver

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/harness"
	"holdfast/wire"
)

func TestMain(m *testing.M) { os.Exit(harness.WithPrograms(m, harness.Holdfastd).Run()) }

const (
	authToken = "the-auth-token-of-the-test"
	minuteMS  = 60_000
)

// step sends a request on one of two connections, and then reads from it.
type step struct {
	conn int
	// send is skipped without an Op. Its ID counts the requests of the connection, its key is the
	// name of the exchange, and its Token is the number of a grant, from 1.
	send wire.Request
	// want has the op and the status of each frame to read, or only the op of a push, or "closed".
	want string
}

func hello(auth, owner string, options wire.Options) wire.Request {
	return wire.Request{Op: wire.OpHello, Version: wire.Version, Auth: []byte(auth), Owner: []byte(owner), Options: options}
}

// greeted puts a hello on each connection before the steps. Only the second asks for details.
func greeted(steps ...step) []step {
	return append([]step{{0, hello(authToken, "first", 0), "HA"}, {1, hello(authToken, "second", wire.OptionDetails), "HA"}}, steps...)
}

func acquire(r wire.Request) wire.Request {
	r.Op, r.LeaseMS = wire.OpAcquire, cmp.Or(r.LeaseMS, 10*minuteMS)
	return r
}

func extend(leaseMS uint32, options wire.Options) wire.Request {
	return wire.Request{Op: wire.OpExtend, Token: 1, LeaseMS: leaseMS, Options: options}
}

var (
	ping     = wire.Request{Op: wire.OpPing}
	release  = wire.Request{Op: wire.OpRelease, Token: 1}
	decline  = wire.Request{Op: wire.OpRelease, Token: 1, Options: wire.OptionConditional}
	cancel   = wire.Request{Op: wire.OpCancel, Target: 2}
	holders  = wire.Request{Op: wire.OpHolders}
	try      = acquire(wire.Request{Flags: wire.FlagTry})
	shared   = acquire(wire.Request{Flags: wire.FlagShared})
	wait     = acquire(wire.Request{Ticket: wire.Ticket{1}})
	repeat   = acquire(wire.Request{Ticket: wire.Ticket{1}, Flags: wire.FlagRetry, Attempt: 2})
	withdraw = acquire(wire.Request{Ticket: wire.Ticket{1}, Flags: wire.FlagTry | wire.FlagRetry, Attempt: wire.AttemptLast, Options: wire.OptionUnused})
	nothing  wire.Request

	tryResource   = acquire(wire.Request{Flags: wire.FlagTry, Resource: []byte("a*")})
	disable       = wire.Request{Op: wire.OpDisable, Resource: []byte("a1"), Value: []byte("broken")}
	findDisabling = wire.Request{Op: wire.OpEnable, Resource: []byte("a1")}
	enable        = wire.Request{Op: wire.OpEnable, Resource: []byte("a1"), Token: 2}
)

var exchanges = map[string][]step{
	"wrong auth token": {{0, hello("wrong", "", 0), "HX closed"}},
	"no auth token":    {{0, hello("", "", 0), "HX closed"}},
	"no hello":         {{0, try, "AX closed"}},
	"invalid hello":    {{0, hello(authToken, "a\nb", 0), "HX"}, {0, hello(authToken, "", 0), "HA"}},
	"second hello":     greeted(step{0, hello(authToken, "", 0), "HX closed"}),
	"unknown op":       greeted(step{0, wire.Request{Op: 'Z'}, "ZX closed"}),
	"bad arguments": greeted(
		step{0, acquire(wire.Request{LeaseMS: 1 << 31}), "AX"}, step{0, acquire(wire.Request{Flags: wire.FlagRetry}), "AX"}, step{0, ping, "PP"},
	),
	"probe":    greeted(step{0, wire.Request{Op: wire.OpRelease}, "RN"}),
	"release":  greeted(step{0, try, "AA"}, step{1, release, "RR"}, step{0, release, "RN"}, step{0, extend(minuteMS, 0), "EN"}, step{0, holders, "QQ"}),
	"busy key": greeted(step{0, try, "AA"}, step{0, try, "AT"}, step{1, try, "AT"}, step{1, acquire(wire.Request{WaitMS: 1}), "AT"}),
	"owner and value": greeted(
		step{0, acquire(wire.Request{Flags: wire.FlagValue, Value: []byte("v"), Owner: []byte("request-7")}), "AA"}, step{1, try, "AT"}, step{1, holders, "QQ"},
	),
	"lock handoff":       greeted(step{0, try, "AA"}, step{1, wait, ""}, step{1, ping, "PP"}, step{0, release, "RR"}, step{1, nothing, "AA"}),
	"cancel":             greeted(step{0, try, "AA"}, step{1, wait, ""}, step{1, cancel, "AC CC"}, step{1, cancel, "CN"}),
	"extensions":         greeted(step{0, try, "AA"}, step{0, extend(minuteMS, wire.OptionAtLeast), "EE"}, step{0, extend(minuteMS, 0), "EE"}),
	"expiry":             greeted(step{0, try, "AA"}, step{0, extend(1, 0), "EE L"}),
	"final extension":    greeted(step{0, try, "AA"}, step{0, extend(1, wire.OptionFinal), "EE"}, step{0, wait, "AA"}),
	"contended":          greeted(step{0, acquire(wire.Request{Flags: wire.FlagContended}), "AA"}, step{1, wait, ""}, step{0, nothing, "W"}),
	"declined grant":     greeted(step{0, wait, "AA"}, step{0, decline, "RR"}),
	"repeated grant":     greeted(step{0, wait, "AA"}, step{1, repeat, "AA"}, step{0, decline, "RN"}),
	"replaced waiter":    greeted(step{0, try, "AA"}, step{0, wait, ""}, step{0, ping, "PP"}, step{1, repeat, ""}, step{0, nothing, "AC"}),
	"withdrawn grant":    greeted(step{0, wait, "AA"}, step{1, withdraw, "AA"}),
	"withdrawn too soon": greeted(step{1, withdraw, "AT"}, step{0, wait, "AC"}),
	"shared":             greeted(step{0, shared, "AA"}, step{1, shared, "AA"}, step{1, try, "AT"}, step{0, holders, "QQ"}),
	"no pool":            greeted(step{0, tryResource, "AX"}, step{0, disable, "DX"}),
	"pool": greeted(
		step{0, try, "AX"}, step{0, tryResource, "AA"}, step{1, tryResource, "AT"}, step{1, holders, "QQ"}, step{0, disable, "DD"}, step{0, release, "RR"},
		step{0, tryResource, "AT"}, step{1, tryResource, "AT"}, step{1, findDisabling, "UT"}, step{1, enable, "UD"}, step{1, findDisabling, "UD"},
	),
	"semaphore": greeted(
		step{0, acquire(wire.Request{Slots: 4}), "AA"}, step{1, acquire(wire.Request{Slots: 4, Flags: wire.FlagWeight, Weight: 2}), "AA"},
		step{1, acquire(wire.Request{Slots: 5}), "AX"}, step{0, holders, "QQ"},
	),
}

func TestExchangesMatchARealNode(t *testing.T) {
	t.Parallel()
	node := harness.StartServer(t, harness.Holdfastd, "HOLDFAST_NODE=n1", "HOLDFAST_AUTH_TOKEN="+authToken)
	fake := New("n1")
	fake.Auth = authToken
	fake.Features |= wire.FeatureLossless // as a single node in memory is
	fakeAddr := fake.Start(t)
	fake.Table.AddResources("pool", "a1")
	addResource(t, node.HTTPAddr, "pool", "a1")
	for name, steps := range exchanges {
		t.Run(name, func(t *testing.T) {
			want := newPlayer(t, "the real node", node.NativeAddr).play(name, steps)
			got := newPlayer(t, "the fake", fakeAddr).play(name, steps)
			for i := range want {
				if got[i] != want[i] {
					t.Fatalf("frame %d:\nfake: %s\nreal: %s", i+1, got[i], want[i])
				}
			}
		})
	}
}

func addResource(t *testing.T, httpAddr, key, name string) {
	body := strings.NewReader(`{"key":"` + key + `","resources":["` + name + `"]}`)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+httpAddr+"/v1/pool/add", body)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+authToken)
	request.Header.Set("Content-Type", "application/json")
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatal(response.Status)
	}
}

// player runs one exchange with one server.
type player struct {
	t      *testing.T
	server string
	conns  [2]*harness.Conn
	tokens []uint64 // 0, and then the fencing tokens in the order of their grants
}

func newPlayer(t *testing.T, server, addr string) *player {
	return &player{t: t, server: server, conns: [2]*harness.Conn{harness.DialRaw(t, addr), harness.DialRaw(t, addr)}, tokens: []uint64{0}}
}

// play returns a description of each frame that the steps read.
func (p *player) play(key string, steps []step) (frames []string) {
	for i, s := range steps {
		c, r := p.conns[s.conn], s.send
		r.Token = p.tokens[r.Token]
		if slices.Contains([]wire.Op{wire.OpAcquire, wire.OpRelease, wire.OpExtend, wire.OpHolders, wire.OpDisable, wire.OpEnable}, r.Op) {
			r.Key = []byte(key)
		}
		if !r.Ticket.IsZero() {
			copy(r.Ticket[1:], key)
		}
		if r.Op != 0 {
			c.Send(r)
		}
		for want := range strings.FieldsSeq(s.want) {
			kind, frame := p.read(c)
			if kind != want {
				p.t.Fatalf("step %d at %s: got %s %s, want %s", i+1, p.server, kind, frame, want)
			}
			frames = append(frames, frame)
		}
	}
	return frames
}

// read returns the next frame. It joins those of a list of holders, which the fake splits on purpose.
func (p *player) read(c *harness.Conn) (kind, frame string) {
	c.Net.SetReadDeadline(time.Now().Add(harness.Timeout))
	var list []byte
	for {
		r, err := harness.ReadReply(c.Reader)
		if errors.Is(err, io.EOF) {
			return "closed", ""
		}
		if err != nil {
			return "an error:", err.Error()
		}
		list = append(list, r.Holders...)
		if r.Status != wire.StatusMoreHolders {
			r.Holders = list
			return strings.TrimRight(string([]byte{byte(r.Op), byte(r.Status)}), "\x00"), p.describe(r)
		}
	}
}

// describe returns all fields of r, except what depends on the time or the process.
func (p *player) describe(r wire.Reply) string {
	var list []wire.Holder
	for len(r.Holders) > 0 {
		h, rest, ok := wire.NextHolder(r.Holders)
		if !ok {
			p.t.Fatalf("%s sent a broken list of holders", p.server)
		}
		h.Token, h.LeaseMS = p.grantNumber(h.Token), roundToMinutes(h.LeaseMS)
		h.AgeMicros = min(h.AgeMicros, 1)
		list, r.Holders = append(list, h), rest
	}
	r.Token, r.LeaseMS = p.grantNumber(r.Token), roundToMinutes(r.LeaseMS)
	r.Cursor = min(r.Cursor, 1)
	r.Software, r.HTTP = nil, nil
	fields, err := json.Marshal([]any{r, list})
	if err != nil {
		p.t.Fatal(err)
	}
	return r.String() + " " + string(fields)
}

func (p *player) grantNumber(token uint64) uint64 {
	if !slices.Contains(p.tokens, token) {
		p.tokens = append(p.tokens, token)
	}
	return uint64(slices.Index(p.tokens, token))
}

func roundToMinutes(ms uint32) uint32 { return (ms + minuteMS/2) / minuteMS * minuteMS }
