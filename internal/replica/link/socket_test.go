package link

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/replica"
	"holdfast/internal/test/harness"
)

// inputChan carries an owner's inputs, as formatted by describeInput.
type inputChan chan string

// expectNext waits for the next input and checks it.
func (o inputChan) expectNext(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-o:
		if got != want {
			t.Fatalf("told %q, want %q", got, want)
		}
	case <-time.After(30 * time.Second):
		t.Fatalf("told nothing, want %q", want)
	}
}

// socketPair is two transports on loopback sockets. Only a, which is n0, dials.
type socketPair struct {
	a, b             *Transport
	inputsA, inputsB inputChan
	hookA, hookB     atomic.Value // optional func(replica.Input) bool; an input is not recorded if it returns true
	server           *http.Server
	stopA, stopB     context.CancelFunc
	runErrA, runErrB chan error
	serveErr         chan error
}

func newSocketPair(t testing.TB, serverTLS *tls.Config, clientTLS *tls.Config) *socketPair {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	scheme := "http://"
	if serverTLS != nil {
		scheme = "https://"
	}
	cfg := Config{
		Peers:   []Peer{{"n0", "http://" + harness.ReserveAddr(t)}, {"n1", scheme + ln.Addr().String()}},
		Secrets: func() []string { return []string{testSecret} }, Timeout: 10 * time.Second, Log: slog.New(slog.DiscardHandler),
		TLS: func() *tls.Config { return clientTLS },
	}
	p := &socketPair{inputsA: make(inputChan, 100), inputsB: make(inputChan, 100), runErrA: make(chan error, 1), runErrB: make(chan error, 1), serveErr: make(chan error, 1)}
	if p.a, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	cfg.Rank = 1
	running := make(chan struct{}) // closed once n1 runs; until then it would reject n0
	runs := sync.OnceFunc(func() { close(running) })
	cfg.Dial = func(ctx context.Context, _ string) (net.Conn, error) { // hangs, like withoutDialing
		runs()
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if p.b, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	p.server = &http.Server{Handler: p.b, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)}
	if serverTLS != nil {
		ln = tls.NewListener(ln, serverTLS)
	}
	var ctxA, ctxB context.Context
	ctxA, p.stopA = context.WithCancel(context.Background())
	ctxB, p.stopB = context.WithCancel(context.Background())
	go func() {
		p.runErrB <- p.b.Run(ctxB, ownerFunc(func(in replica.Input) { p.recordInput(&p.hookB, p.inputsB, in) }))
	}()
	go func() { p.serveErr <- p.server.Serve(ln) }()
	<-running
	go func() {
		p.runErrA <- p.a.Run(ctxA, ownerFunc(func(in replica.Input) { p.recordInput(&p.hookA, p.inputsA, in) }))
	}()
	t.Cleanup(func() {
		p.stopA()
		p.stopB()
		p.server.Close()
		<-p.runErrA
		<-p.runErrB
		<-p.serveErr
	})
	return p
}

// recordInput offers an input to the hook and otherwise records it. n1's failed dials are ignored.
func (p *socketPair) recordInput(hook *atomic.Value, to inputChan, in replica.Input) {
	if take, ok := hook.Load().(func(replica.Input) bool); ok && take(in) {
		return
	}
	if _, ok := in.(replica.DialFailed); ok && to == p.inputsB {
		return
	}
	to <- describeInput(in)
}

type ownerFunc func(replica.Input)

func (f ownerFunc) Step(in replica.Input) { f(in) }

// A killed process is reported immediately, as LinkDown followed by a refused dial.
func TestKilledProcess(t *testing.T) {
	p := newSocketPair(t, nil, nil)
	p.inputsA.expectNext(t, "up 1 dialled")
	p.inputsB.expectNext(t, "up 1 accepted")
	p.server.Close()
	c := p.b.linkByID(1)
	c.raw.(*net.TCPConn).SetLinger(0)
	c.raw.Close()
	p.inputsA.expectNext(t, "down 1")
	p.a.Push(replica.Redial{Peer: 1})
	p.inputsA.expectNext(t, "dial 1 refused")
	p.inputsB.expectNext(t, "down 1")
}

// Messages larger than the kernel's buffers arrive in both directions, as do control messages sent
// just before a close.
func TestLargeMessagesOverTCP(t *testing.T) {
	p := newSocketPair(t, nil, nil)
	p.inputsA.expectNext(t, "up 1 dialled")
	p.inputsB.expectNext(t, "up 1 accepted")
	p.a.Push(bulkSend(1, chunkMessage(1, 1<<20)))
	p.inputsB.expectNext(t, "received 1: 1 with 1048576 bytes")
	p.b.Push(bulkSend(1, chunkMessage(2, 1<<20)))
	p.inputsA.expectNext(t, "received 1: 2 with 1048576 bytes")
	p.b.Push(controlSend(1, controlMessage(3)))
	p.inputsA.expectNext(t, "received 1: 3")
	p.b.Push(controlSend(1, controlMessage(4)))
	p.b.Push(replica.CloseLink{Link: 1, Why: "enough"})
	p.inputsA.expectNext(t, "received 1: 4")
	p.inputsA.expectNext(t, "down 1")
	p.inputsA.expectNext(t, "up 2 dialled")
}

// With TLS, the peer's certificate must match its name and come from a trusted CA.
func TestTLS(t *testing.T) {
	cert, pool := selfSignedCert(t)
	t.Run("trusted", func(t *testing.T) {
		p := newSocketPair(t, &tls.Config{Certificates: []tls.Certificate{cert}, NextProtos: []string{"h2", "http/1.1"}}, &tls.Config{RootCAs: pool})
		p.inputsA.expectNext(t, "up 1 dialled")
		p.inputsB.expectNext(t, "up 1 accepted")
		if _, ok := p.b.linkByID(1).raw.(*net.TCPConn); !ok {
			t.Errorf("the innermost connection is a %T", p.b.linkByID(1).raw)
		}
		p.a.Push(bulkSend(1, chunkMessage(1, 1<<20)))
		p.inputsB.expectNext(t, "received 1: 1 with 1048576 bytes")
		p.a.Push(replica.CloseLink{Link: 1, Why: "enough"})
		p.inputsB.expectNext(t, "down 1")
	})
	t.Run("unknown authority", func(t *testing.T) {
		p := newSocketPair(t, &tls.Config{Certificates: []tls.Certificate{cert}}, &tls.Config{RootCAs: x509.NewCertPool()})
		p.inputsA.expectNext(t, "dial 1 rejected")
	})
	t.Run("other name", func(t *testing.T) {
		p := newSocketPair(t, &tls.Config{Certificates: []tls.Certificate{cert}}, &tls.Config{RootCAs: pool, ServerName: "n9"})
		p.inputsA.expectNext(t, "dial 1 rejected")
	})
}

// selfSignedCert returns a self-signed certificate for 127.0.0.1 and a pool that trusts it.
func selfSignedCert(t *testing.T) (tls.Certificate, *x509.CertPool) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "n1"}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool
}
