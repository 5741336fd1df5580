package connenv

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/daemon/certs/certstest"
)

// pemPair is the text of a certificate chain and of its key.
type pemPair struct{ chain, key []byte }

// issueChain returns a certificate with that name, followed by its CA.
func issueChain(t *testing.T, ca *certstest.Authority, name string) pemPair {
	files := ca.Issue(t, certstest.Valid, name)
	read := func(file string) []byte {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return content
	}
	return pemPair{slices.Concat(read(files.Cert), read(ca.File)), read(files.Key)}
}

// writeTo stores p in dir. It removes a file whose text is nil.
func (p pemPair) writeTo(t *testing.T, dir string) {
	for name, content := range map[string][]byte{"client.crt": p.chain, "client.key": p.key} {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if content == nil {
			os.Remove(file)
		}
	}
}

// loadFrom changes to dir, and loads the pair there by relative names.
func loadFrom(t *testing.T, dir string) (*tls.Config, error) {
	t.Chdir(dir)
	return TLSFlags{Cert: "client.crt", Key: "client.key"}.config(false, func(string) string { return "" }, UTF8)
}

// presentedName returns the name of the certificate that cfg gives to a server which accepts those
// CAs, or "" if it gives none.
func presentedName(t *testing.T, cfg *tls.Config, acceptableCAs ...[]byte) string {
	if cfg.GetClientCertificate == nil {
		t.Fatal("the certificate is fixed")
	}
	pair, err := cfg.GetClientCertificate(&tls.CertificateRequestInfo{
		AcceptableCAs: acceptableCAs, Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256},
	})
	if err != nil {
		t.Fatal(err)
	}
	if pair.Leaf == nil {
		return ""
	}
	return pair.Leaf.Subject.CommonName
}

func TestKeyPairIsReadAgain(t *testing.T) {
	ca, dir := certstest.New(t, "ca"), t.TempDir()
	first, second, third := issueChain(t, ca, "first"), issueChain(t, ca, "second"), issueChain(t, ca, "third")
	first.writeTo(t, dir)
	cfg, err := loadFrom(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	_, issuer := pem.Decode(third.chain)
	leafBytes := len(third.chain) - len(issuer)
	for _, step := range []struct {
		name  string
		files pemPair
		want  string
	}{
		{"unchanged", first, "first"},
		{"renewed", second, "second"},
		{"only the certificate replaced", pemPair{third.chain, second.key}, "second"},
		{"only the key replaced", pemPair{second.chain, third.key}, "second"},
		{"no certificate", pemPair{nil, third.key}, "second"},
		{"no key", pemPair{third.chain, nil}, "second"},
		{"empty", pemPair{[]byte{}, []byte{}}, "second"},
		{"half a key", pemPair{third.chain, third.key[:100]}, "second"},
		{"half a certificate", pemPair{third.chain[:100], third.key}, "second"},
		{"the issuer's first bytes", pemPair{third.chain[:leafBytes+3], third.key}, "second"},
		{"half the issuer", pemPair{third.chain[:leafBytes+100], third.key}, "second"},
		{"half the last line", pemPair{third.chain[:len(third.chain)-4], third.key}, "second"},
		{"no final newline", pemPair{bytes.TrimSpace(third.chain), third.key}, "third"},
		{"a comment at the end", pemPair{slices.Concat(first.chain, []byte("---\nrenewed daily\n")), first.key}, "first"},
	} {
		step.files.writeTo(t, dir)
		if got := presentedName(t, cfg); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}

func TestFirstKeyPairMustBeUsable(t *testing.T) {
	ca, dir := certstest.New(t, "ca"), t.TempDir()
	pair := issueChain(t, ca, "client")
	pemPair{pair.chain, issueChain(t, ca, "other").key}.writeTo(t, dir)
	if _, err := loadFrom(t, dir); err == nil {
		t.Error("a mismatched pair is accepted")
	}
	pemPair{pair.chain[:len(pair.chain)-100], pair.key}.writeTo(t, dir)
	if _, err := loadFrom(t, dir); err != nil {
		t.Errorf("a truncated issuer, which the server may not need: %v", err)
	}
}

// A gateway may ask for an optional certificate, and refuse one from another CA.
func TestCertificateIsNotSentToAServerOfAnotherCA(t *testing.T) {
	dir := t.TempDir()
	issueChain(t, certstest.New(t, "ca"), "client").writeTo(t, dir)
	cfg, err := loadFrom(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	if got := presentedName(t, cfg, []byte("another CA")); got != "" {
		t.Errorf("got %q", got)
	}
}

func TestCAInUTF16IsRefusedWithTheEncoding(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(file, []byte("\xff\xfe-\x00-\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := loadCAs(file, UTF8); err == nil || !strings.Contains(err.Error(), "UTF-8") {
		t.Errorf("got %v, want an error that names UTF-8", err)
	}
}
