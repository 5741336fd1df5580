package client

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"holdfast/wire"
)

func TestNewRejectsInvalidArguments(t *testing.T) {
	ok := []string{"a:1"}
	long := strings.Repeat("x", 256)
	for _, c := range []struct {
		addrs []string
		opt   Option
		want  string
	}{
		{nil, nil, "addresses: 0; must be 1 to 64"},
		{make([]string, 65), nil, "addresses: 65; must be 1 to 64"},
		{[]string{"a:1", "a:1"}, nil, `address "a:1" is there twice`},
		{[]string{"a:"}, nil, `address "a:": write it as host:port, such as 127.0.0.1:7620`},
		{[]string{"a:0"}, nil, `address "a:0": write it`},
		{[]string{"a:65536"}, nil, `address "a:65536": write it`},
		{[]string{":1"}, nil, `address ":1": write it`},
		{[]string{"a:"}, nil, `address "a:": write it`},
		{[]string{"a:1", " b:1"}, nil, `address " b:1": write it`},
		{ok, WithOwner(long), "WithOwner: owner: 256 bytes; must be at most 255"},
		{ok, WithOwner("a\nb"), "WithOwner: owner: "},
		{ok, WithOwner("a\xffb"), "WithOwner: owner: "},
		{ok, WithAuthToken(strings.Repeat("s", 4097)), "WithAuthToken: 4097 bytes; must be at most 4096"},
		{ok, WithDialer(nil), "WithDialer: nil"},
		{ok, WithLogger(nil), "WithLogger: nil"},
		{ok, WithFollow(7), "WithFollow: 7; must be FollowAny, FollowConfigured or FollowUnlessTunnelled"},
		{ok, WithReconnect(0), "WithReconnect: 0s; must be 1ms to 24h0m0s"},
		{ok, WithReconnect(25 * time.Hour), "WithReconnect: 25h0m0s; must be 1ms to 24h0m0s"},
		{ok, WithReleaseRetry(0, time.Second), "WithReleaseRetry: total: 0s"},
		{ok, WithReleaseRetry(time.Second, -1), "WithReleaseRetry: every: -1ns"},
		{ok, WithPing(0, time.Second), "WithPing: every: 0s"},
		{ok, WithPing(time.Second, 0), "WithPing: timeout: 0s"},
	} {
		opts := []Option{}
		if c.opt != nil {
			opts = append(opts, c.opt)
		}
		cl, err := New(c.addrs, opts...)
		if err == nil {
			cl.Close()
			t.Errorf("accepted; want %q", c.want)
		} else if !strings.Contains(err.Error(), c.want) {
			t.Errorf("error %q, want %q", err, c.want)
		}
	}
}

func TestNewReportsEveryProblem(t *testing.T) {
	_, err := New([]string{"a:", "b:1"}, WithReconnect(0), WithAuthToken(strings.Repeat("s", 5000)))
	for _, want := range []string{`"a:"`, "WithReconnect", "WithAuthToken"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v does not name %s", err, want)
		}
	}
	if strings.Contains(err.Error(), "ssss") {
		t.Error("the error shows the secret")
	}
}

func TestAcquireRejectsInvalidArguments(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		for _, c := range []struct {
			key  string
			opts []AcquireOption
			want string
		}{
			{"", nil, `acquire "": key: 0 bytes; must be 1 to 1024`},
			{strings.Repeat("k", 1025), nil, `acquire "` + strings.Repeat("k", 32) + `"…: key: 1025 bytes; must be 1 to 1024`},
			{"a\x00b", nil, "key: "},
			{"a\x7fb", nil, "key: "},
			{"\xff", nil, "key: "},
			{"k", []AcquireOption{WithLease(-1)}, "WithLease: -1ns; must be 0 to 1193h2m47.295s"},
			{"k", []AcquireOption{WithLease(maxWireDuration + 1)}, "WithLease: 1193h2m47.295000001s"},
			{"k", []AcquireOption{WithWait(0)}, "WithWait: 0s; must be more than 0"},
			{"k", []AcquireOption{WithWait(-time.Second)}, "WithWait: -1s; must be more than 0"},
			{"k", []AcquireOption{WithWait(maxWireDuration + 1)}, "WithWait: 1193h2m47.295000001s; must be 0 to"},
			{"k", []AcquireOption{WithSlots(0)}, "WithSlots: 0; must be 1 to 65535"},
			{"k", []AcquireOption{WithSlots(65536)}, "WithSlots: 65536; must be 1 to 65535"},
			{"k", []AcquireOption{WithSlots(2), Shared()}, "WithSlots: 2 together with Shared"},
			{"k", []AcquireOption{WithLease(time.Minute), WithMaxHold(time.Hour)}, "WithMaxHold: needs WithAutoExtend"},
			{"k", []AcquireOption{WithoutAutoExtend(), WithMaxHold(time.Hour)}, "WithMaxHold: needs WithAutoExtend"},
			{"k", []AcquireOption{WithTicket([16]byte{1})}, "WithTicket: needs WithLease"},
			{"k", []AcquireOption{WithAutoExtend(), WithMaxHold(0)}, "WithMaxHold: 0s; must be more than 0"},
			{"k", []AcquireOption{WithTicket([16]byte{})}, "WithTicket: all zero"},
		} {
			_, err := h.client.Acquire(h.Context(), c.key, c.opts...)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				h.Errorf("error %v, want %q", err, c.want)
			}
		}
		if _, err := h.client.TryAcquire(h.Context(), "k", WithWait(1)); err == nil || !strings.Contains(err.Error(), "TryAcquire does not wait") {
			h.Errorf("error %v", err)
		}
		if sent := h.nodes[0].Requests(); len(sent) > 0 {
			h.Errorf("sent nevertheless: %v", sent)
		}
	})
}

func TestAcquireOptionsOnTheWire(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		for _, c := range []struct {
			opts []AcquireOption
			want wire.Request
		}{
			{nil, wire.Request{}},
			{[]AcquireOption{{}}, wire.Request{}},
			{[]AcquireOption{WithLease(0)}, wire.Request{}},
			{[]AcquireOption{WithLease(1)}, wire.Request{LeaseMS: 1}},
			{[]AcquireOption{WithWait(1500 * time.Microsecond)}, wire.Request{WaitMS: 2}},
			{[]AcquireOption{WithWait(maxWireDuration)}, wire.Request{WaitMS: math.MaxUint32}},
			{[]AcquireOption{Shared()}, wire.Request{Flags: wire.FlagShared}},
			{[]AcquireOption{WithSlots(65535)}, wire.Request{Slots: 65535}},
			{[]AcquireOption{BoundToConnection()}, wire.Request{Flags: wire.FlagBound}},
			{[]AcquireOption{WithAutoExtend(), WithMaxHold(time.Minute)}, wire.Request{}},
			{[]AcquireOption{WithTicket([16]byte{1}), WithoutAutoExtend()}, wire.Request{Flags: wire.FlagRetry, Ticket: wire.Ticket{1}}},
		} {
			l := h.acquire("k", c.opts...)
			all := h.nodes[0].Requests(wire.OpAcquire)
			got := all[len(all)-1].Request
			if got.Flags != c.want.Flags || got.LeaseMS != c.want.LeaseMS || got.WaitMS != c.want.WaitMS || got.Slots != c.want.Slots {
				h.Errorf("sent %v, want %v", got, c.want)
			}
			if c.want.Ticket.IsZero() == (got.Ticket == c.want.Ticket) {
				h.Errorf("ticket %x", got.Ticket)
			}
			h.release(l)
		}
		l, err := h.client.TryAcquire(h.Context(), "k")
		if err != nil {
			h.Fatal(err)
		}
		h.release(l)
		all := h.nodes[0].Requests(wire.OpAcquire)
		if last := all[len(all)-1]; last.Flags != wire.FlagTry || last.WaitMS != 0 {
			h.Errorf("TryAcquire sent %v", last)
		}
		_, err = h.client.Acquire(h.Context(), "k", WithLease(maxWireDuration))
		if err == nil || !strings.Contains(err.Error(), "lease: must be at most 24h") {
			h.Errorf("the longest lease: %v, want the server's refusal", err)
		}
		if got := h.nodes[0].Requests(wire.OpAcquire)[len(all):]; len(got) != 1 || got[0].LeaseMS != math.MaxUint32 {
			h.Errorf("the longest lease was sent as %v", got)
		}
	})
}

// A deadline too distant for the protocol is left to the context.
func TestAcquireFarDeadline(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		for _, d := range []time.Duration{time.Hour, maxWireDuration + time.Hour, 200 * 365 * 24 * time.Hour} {
			ctx, cancel := context.WithTimeout(h.Context(), d)
			l, err := h.client.Acquire(ctx, "k")
			if err != nil {
				h.Fatal(err)
			}
			h.release(l)
			cancel()
		}
		sent := h.nodes[0].Requests(wire.OpAcquire)
		if sent[0].WaitMS != 3_600_000 || sent[1].WaitMS != 0 || sent[2].WaitMS != 0 {
			h.Errorf("%v", sent)
		}
	})
}

func TestSharedAndSlots(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.dial()
		r1, r2 := h.acquire("doc", Shared()), h.acquire("doc", Shared())
		_, err := h.client.TryAcquire(h.Context(), "doc")
		h.checkErr(err, ErrNotAcquired)
		h.release(r1)
		h.release(r2)
		s1, s2 := h.acquire("pool", WithSlots(2)), h.acquire("pool", WithSlots(2))
		_, err = h.client.TryAcquire(h.Context(), "pool", WithSlots(2))
		h.checkErr(err, ErrNotAcquired)
		h.release(s1)
		h.release(s2)
		h.checkAllFree("doc", "pool")
	})
}

func TestHello(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Auth = "s3cret"
		h.dial(WithAuthToken("s3cret"), WithOwner("host/worker"))
		hello := h.nodes[0].Requests(wire.OpHello)[0]
		if string(hello.Owner) != "host/worker" || hello.Version != 1 || !strings.HasPrefix(string(hello.Software), "holdfast-go/") {
			h.Errorf("%v", hello)
		}
		h.release(h.acquire("jobs"))
	})
}

func TestDefaultOwner(t *testing.T) {
	owner := defaultOwner()
	if !strings.Contains(owner, "/client.test:") || len(owner) > wire.MaxOwnerBytes {
		t.Errorf("%q", owner)
	}
}

// A wrong auth token fails immediately instead of being treated as an outage.
func TestUnauthorized(t *testing.T) {
	inBubble(t, 1, func(h *harness) {
		h.nodes[0].Auth = "s3cret"
		h.dial(WithAuthToken("wrong"), WithPatience())
		began := time.Now()
		_, err := h.client.Acquire(h.Context(), "jobs")
		h.checkErr(err, ErrNoActive, ErrUnauthorized)
		h.checkErr(h.client.Ready(h.Context()), ErrNoActive, ErrUnauthorized)
		h.checkElapsed(began, 0, 0)
		if strings.Contains(err.Error(), "s3cret") || strings.Contains(err.Error(), "wrong;") {
			h.Errorf("%q shows a secret", err)
		}
	})
}

func TestServerErrors(t *testing.T) {
	for code, want := range map[wire.Code][]error{
		wire.CodeNotAllowed:  {ErrUnauthorized},
		wire.CodeBadArgument: nil,
		wire.CodeLimit:       nil,
		wire.CodeMismatch:    {ErrMismatch},
		wire.CodeInternal:    nil,
	} {
		inBubble(t, 1, func(h *harness) {
			h.dial()
			h.nodes[0].SetHook(refuseAcquires(code, 1))
			_, err := h.client.Acquire(h.Context(), "jobs")
			h.checkErr(err, want...)
			if err == nil || !strings.HasPrefix(err.Error(), `acquire "jobs": server error `) || !strings.HasSuffix(err.Error(), ": no") {
				h.Errorf("error %v", err)
			}
			h.release(h.acquire("jobs"))
		})
	}
}

func TestReasonTexts(t *testing.T) {
	for r := LostExpired; r <= LostClosed; r++ {
		if strings.HasPrefix(r.String(), "reason ") {
			t.Errorf("%d has no text", r)
		}
	}
	if got := Reason(99).String(); got != "reason 99" {
		t.Error(got)
	}
	for k := EventConnected; k <= EventUnavailable; k++ {
		if strings.HasPrefix(k.String(), "event ") {
			t.Errorf("%d has no name", k)
		}
	}
	if got := EventKind(99).String(); got != "event 99" {
		t.Error(got)
	}
}

func TestWithTLSNeedsNoServerName(t *testing.T) {
	server := newTLSServer(t, "localhost")
	if server.clientConfig.ServerName != "" {
		t.Fatal("the test's TLS configuration already has a server name")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	c := dialTCP(t, server.addr(), WithTLS(server.clientConfig))
	l, err := c.Acquire(ctx, "jobs")
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Release(ctx); err != nil {
		t.Error(err)
	}
}
