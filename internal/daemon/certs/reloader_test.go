package certs_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"holdfast/internal/daemon/certs"
	"holdfast/internal/daemon/certs/certstest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var discardLogger = slog.New(slog.DiscardHandler)

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// concatFiles returns a new file that holds the contents of the named ones.
func concatFiles(t *testing.T, names ...string) string {
	t.Helper()
	var all []byte
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, text...)
	}
	return writeFile(t, t.TempDir()+"/all", string(all))
}

// Each error identifies the file at fault and what is wrong with it.
func TestFileErrors(t *testing.T) {
	ca, other, dir := certstest.New(t, "ca"), certstest.New(t, "other"), t.TempDir()
	n1, n2 := ca.Issue(t, certstest.Valid, "n1"), ca.Issue(t, certstest.Valid, "n2")
	text := writeFile(t, dir+"/text", "no PEM here")
	locked := writeFile(t, dir+"/locked", "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n")
	garbled := writeFile(t, dir+"/garbled", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
	legacy := writeFile(t, dir+"/legacy", "-----BEGIN EC PRIVATE KEY-----\nDEK-Info: AES-128-CBC,00\n\nAAAA\n-----END EC PRIVATE KEY-----\n")
	both, expired := concatFiles(t, n1.Key, n1.Cert), ca.Issue(t, certstest.Expired, "expired")
	const maxBytes = 4 << 20
	longest, tooLong := writeFile(t, dir+"/longest", strings.Repeat(" ", maxBytes)), writeFile(t, dir+"/long", strings.Repeat(" ", maxBytes+1))
	for name, c := range map[string]struct {
		files certs.Files
		part  certs.Part
		want  string
	}{
		"sound":                      {certs.Files{Cert: n1.Cert, Key: n1.Key, CA: ca.File, ClientCA: ca.File, Peers: true}, 0, ""},
		"no certificate file":        {certs.Files{Cert: dir + "/none", Key: n1.Key}, certs.Cert, "no such file"},
		"a folder":                   {certs.Files{Cert: dir, Key: n1.Key}, certs.Cert, "is not a file"},
		"no certificate in it":       {certs.Files{Cert: text, Key: n1.Key}, certs.Cert, "holds no certificate in PEM"},
		"the longest file":           {certs.Files{CA: longest}, certs.CA, "holds no certificate in PEM"},
		"a longer file":              {certs.Files{CA: tooLong}, certs.CA, "at most 4194304 bytes"},
		"swapped files":              {certs.Files{Cert: n1.Key, Key: n1.Cert}, certs.Cert, "looks like a private key, not a certificate"},
		"no key in it":               {certs.Files{Cert: n1.Cert, Key: text}, certs.Key, "holds no private key in PEM"},
		"a key with a password":      {certs.Files{Cert: n1.Cert, Key: locked}, certs.Key, "without a password"},
		"another one's key":          {certs.Files{Cert: n1.Cert, Key: n2.Key}, certs.Key, "is not the key of the certificate in " + n1.Cert},
		"a garbled certificate":      {certs.Files{Cert: garbled, Key: n1.Key}, certs.Cert, garbled},
		"no authority":               {certs.Files{CA: text}, certs.CA, "holds no certificate in PEM"},
		"no client authority":        {certs.Files{ClientCA: text}, certs.ClientCA, "holds no certificate in PEM"},
		"a garbled intermediate":     {certs.Files{Cert: concatFiles(t, n1.Cert, garbled), Key: n1.Key}, certs.Cert, "certificate 2: "},
		"key and certificate in one": {certs.Files{Cert: both, Key: both}, 0, ""},
		"an expired certificate":     {certs.Files{Cert: expired.Cert, Key: expired.Key, ClientCA: ca.File, Peers: true}, 0, ""},
		"a key with an old password": {certs.Files{Cert: n1.Cert, Key: legacy}, certs.Key, "without a password"},
		"a garbled authority":        {certs.Files{CA: garbled}, certs.CA, "certificate 1: "},
		"peers would be refused":     {certs.Files{Cert: n1.Cert, Key: n1.Key, ClientCA: other.File, Peers: true}, certs.ClientCA, "does not accept the node's own certificate"},
		"without peers":              {certs.Files{Cert: n1.Cert, Key: n1.Key, ClientCA: other.File}, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := certs.Open(c.files, discardLogger)
			if c.want == "" && err == nil {
				return
			}
			fault, ok := errors.AsType[*certs.FileError](err)
			if !ok || fault.Part != c.part || c.want == "" || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want part %d and %q", err, c.part, c.want)
			}
		})
	}
}

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

// take returns and clears the collected lines.
func (l *logBuffer) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.buf.Reset()
	return l.buf.String()
}

func (l *logBuffer) count(text string) int { return strings.Count(l.take(), text) }

// runReloader opens files and runs the Reloader until the test ends. It needs synctest.
func runReloader(t *testing.T, files certs.Files) (*certs.Reloader, *logBuffer) {
	t.Helper()
	l := new(logBuffer)
	k := mustOpen(t, files, l)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { k.Run(ctx, func() { fmt.Fprintln(l, "onReload") }); close(done) }()
	t.Cleanup(func() { cancel(); <-done })
	return k, l
}

// waitForPoll advances the fake clock by one poll interval.
func waitForPoll() {
	time.Sleep(5 * time.Second)
	synctest.Wait()
}

// servedExpiry does a handshake and returns the expiry of the certificate that the server
// presented.
func servedExpiry(t *testing.T, server *tls.Config) time.Time {
	t.Helper()
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	go tls.Server(a, server).Handshake()
	c := tls.Client(b, &tls.Config{InsecureSkipVerify: true})
	if err := c.Handshake(); err != nil {
		t.Fatal(err)
	}
	return c.ConnectionState().PeerCertificates[0].NotAfter
}

func TestChangedFilesAreReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := certstest.New(t, "ca")
		n1 := ca.Issue(t, certstest.Valid, "n1")
		k, l := runReloader(t, certs.Files{Cert: n1.Cert, Key: n1.Key, CA: ca.File})
		first := k.Expires()
		if got := servedExpiry(t, k.Native()); !got.Equal(first) {
			t.Errorf("served one until %v, want %v", got, first)
		}

		waitForPoll()
		ca.Issue(t, certstest.Valid, "n1") // time has passed, so the new certificate expires later
		waitForPoll()
		second := k.Expires()
		if !second.After(first) || !servedExpiry(t, k.Native()).Equal(second) || !servedExpiry(t, k.HTTP()).Equal(second) || !regexp.MustCompile(`^.*certificates reloaded.*\nonReload\n$`).MatchString(l.take()) {
			t.Errorf("after a renewal: one until %v is served, the first was until %v", second, first)
		}

		old, err := os.ReadFile(n1.Key)
		if err != nil {
			t.Fatal(err)
		}
		ca.Issue(t, certstest.Valid, "n1")
		fresh, _ := os.ReadFile(n1.Key)
		writeFile(t, n1.Key, string(old)) // the new certificate with the old key, as in the middle of an update
		waitForPoll()
		if n := l.count("event"); n != 0 {
			t.Errorf("%d lines about files that are being written", n)
		}
		for range 5 {
			waitForPoll()
		}
		if n := l.count("can't be used"); n != 1 || !servedExpiry(t, k.Native()).Equal(second) {
			t.Errorf("%d lines about a key that does not fit; the certificate of before is served: %v", n, servedExpiry(t, k.Native()).Equal(second))
		}
		if changed, err := k.Reload(); changed || err == nil {
			t.Errorf("reload: %v, %v", changed, err)
		}
		writeFile(t, n1.Key, string(fresh))
		if changed, err := k.Reload(); !changed || err != nil || !k.Expires().After(second) {
			t.Errorf("reload of a mended file: %v, %v", changed, err)
		}
		if changed, err := k.Reload(); changed || err != nil {
			t.Errorf("reload of nothing new: %v, %v", changed, err)
		}
	})
}

func TestWarnsOfExpiry(t *testing.T) {
	ca, l := certstest.New(t, "ca"), new(logBuffer)
	open := func(valid certstest.Period) *certs.Reloader {
		n1 := ca.Issue(t, valid, "n1")
		return mustOpen(t, certs.Files{Cert: n1.Cert, Key: n1.Key}, l)
	}
	k, begin := open(certstest.Period{Until: 100 * day}), time.Now()
	for _, c := range []struct {
		at   time.Duration
		want string
	}{
		{0, ""}, {85 * day, ""}, {87 * day, "expires soon"}, {87*day + time.Hour, ""}, {88 * day, "expires soon"},
		{100*day + time.Hour, "has expired"}, {100*day + 2*time.Hour, ""}, {102 * day, "has expired"},
	} {
		k.WarnOfExpiry(begin.Add(c.at))
		if got := l.take(); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("after %v: %q, want %q", c.at, got, c.want)
		}
	}
	k = open(certstest.Period{Until: day}) // some CAs issue certificates this short-lived
	if k.WarnOfExpiry(time.Now()); l.take() != "" {
		t.Error("a certificate for a day is warned of from its beginning")
	}
}

// An expiry is warned of from the first moment of the warning period, and reported from the moment
// at which it happens.
func TestExpiryBoundaries(t *testing.T) {
	n1, l := certstest.New(t, "ca").Issue(t, certstest.Period{Until: 100 * day}, "n1"), new(logBuffer)
	k := mustOpen(t, certs.Files{Cert: n1.Cert, Key: n1.Key}, l)
	for _, c := range []struct {
		left time.Duration
		want string
	}{
		{14*day + 1, ""}, {14 * day, "expires soon"}, {13*day + 1, ""}, {13 * day, "expires soon"}, {1, "expires soon"}, {0, "has expired"}, {0, ""},
	} {
		k.WarnOfExpiry(k.Expires().Add(-c.left))
		if got := l.take(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("with %v left: %q, want %q", c.left, got, c.want)
		}
	}
}

func mustOpen(t *testing.T, files certs.Files, log io.Writer) *certs.Reloader {
	t.Helper()
	k, err := certs.Open(files, slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// A node that only verifies its peers has nothing to present, and nothing that expires.
func TestNodeWithoutACertificate(t *testing.T) {
	l := new(logBuffer)
	k := mustOpen(t, certs.Files{CA: certstest.New(t, "ca").File}, l)
	if c := k.Client(); c.RootCAs == nil || c.Certificates != nil || k.RequiresClientCert() {
		t.Errorf("dials with %+v; requires a client certificate: %v", c, k.RequiresClientCert())
	}
	if k.WarnOfExpiry(time.Now()); l.take() != "" || !k.Expires().IsZero() {
		t.Errorf("warned of an expiry at %v", k.Expires())
	}
}

// issueChain returns the files of a certificate without a subject, of the intermediate that has
// signed it, and of their root.
func issueChain(t *testing.T, leafExpires, intermediateExpires time.Time) certs.Files {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	dir := t.TempDir()
	encode := func(kind string, der []byte, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	sign := func(c, parent *x509.Certificate) string {
		der, err := x509.CreateCertificate(rand.Reader, c, parent, public, key)
		return encode("CERTIFICATE", der, err)
	}
	authority := func(name string, expires time.Time) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, NotAfter: expires}
	}
	root, intermediate := authority("root", leafExpires), authority("intermediate", intermediateExpires)
	leaf := &x509.Certificate{DNSNames: []string{"n1"}, IPAddresses: []net.IP{{127, 0, 0, 1}}, NotAfter: leafExpires}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return certs.Files{
		Cert: writeFile(t, dir+"/chain", sign(leaf, intermediate)+sign(intermediate, root)), Key: writeFile(t, dir+"/key", encode("PRIVATE KEY", der, err)),
		ClientCA: writeFile(t, dir+"/root", sign(root, root)), Peers: true,
	}
}

// A chain is verified through its intermediates, and expires with the first of its certificates.
func TestChainWithAnIntermediate(t *testing.T) {
	early := time.Now().Add(time.Hour).Truncate(time.Second)
	late := early.Add(time.Hour)
	for _, files := range []certs.Files{issueChain(t, early, late), issueChain(t, late, early)} {
		k := mustOpen(t, files, io.Discard)
		if subject, issuer := k.Names(); subject != "n1, 127.0.0.1" || issuer != "CN=intermediate" || !k.Expires().Equal(early) {
			t.Errorf("%q by %q expires at %v, want %v", subject, issuer, k.Expires(), early)
		}
	}
}

// The native port demands a client certificate. The HTTP port leaves that to its handler.
func TestClientCertificatePolicy(t *testing.T) {
	ca := certstest.New(t, "ca")
	n1 := ca.Issue(t, certstest.Valid, "n1")
	for clientCA, want := range map[string][2]tls.ClientAuthType{"": {}, ca.File: {tls.RequireAndVerifyClientCert, tls.VerifyClientCertIfGiven}} {
		k := mustOpen(t, certs.Files{Cert: n1.Cert, Key: n1.Key, ClientCA: clientCA}, io.Discard)
		for i, port := range []*tls.Config{k.Native(), k.HTTP()} {
			if c, _ := port.GetConfigForClient(nil); c.ClientAuth != want[i] || k.RequiresClientCert() != (clientCA != "") {
				t.Errorf("client CA %q, port %d: %v, want %v", clientCA, i, c.ClientAuth, want[i])
			}
		}
		if subject, _ := k.Names(); subject != "CN=n1" {
			t.Errorf("the subject is %q", subject)
		}
	}
}

// Reload returns the error about a missing file, so the polls that follow do not log it again.
func TestReloadOfAMissingFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1 := certstest.New(t, "ca").Issue(t, certstest.Valid, "n1")
		k, l := runReloader(t, certs.Files{Cert: n1.Cert, Key: n1.Key})
		os.Remove(n1.Key)
		if changed, err := k.Reload(); changed || !errors.Is(err, os.ErrNotExist) {
			t.Errorf("reload: %v, %v", changed, err)
		}
		waitForPoll()
		waitForPoll()
		if got := l.take(); got != "" {
			t.Errorf("logged %q", got)
		}
		writeFile(t, n1.Key, "no key") // another fault is news
		waitForPoll()
		waitForPoll()
		if n := l.count("holds no private key"); n != 1 || !servedExpiry(t, k.Native()).Equal(k.Expires()) {
			t.Errorf("%d lines about the second fault", n)
		}
	})
}
