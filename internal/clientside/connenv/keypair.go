package connenv

import (
	"cmp"
	"crypto/tls"
	"errors"
	"os"
	"strings"
	"sync"

	"holdfast/internal/base/parse"
)

// keyPair is a client certificate whose files may be renewed. It is safe for concurrent use.
type keyPair struct {
	certFile, keyFile string // absolute
	decode            Decoder

	mu   sync.Mutex
	last *tls.Certificate // the last usable one
}

func loadKeyPair(certFile, keyFile string, decode Decoder) (*keyPair, error) {
	if certFile == "" || keyFile == "" {
		return nil, errors.New("give both or neither")
	}
	cert, certErr := os.ReadFile(certFile)
	key, keyErr := ReadSecretFile(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return nil, err
	}
	cert, key = []byte(decode(cert)), []byte(decode(key))
	first, err := tls.X509KeyPair(cert, key)
	if err != nil && certFile != keyFile { // one file for both is of either kind
		err = cmp.Or(parse.CertificateFile.Mismatch(certFile, cert), err)
	}
	if err != nil {
		return nil, cmp.Or(parse.KeyFile.Mismatch(keyFile, key), err)
	}
	return &keyPair{certFile: absolutePath(certFile), keyFile: absolutePath(keyFile), decode: decode, last: &first}, nil
}

// forHandshake is a tls.Config's GetClientCertificate. As crypto/tls does with a fixed certificate,
// it sends none to a server that does not accept it.
func (p *keyPair) forHandshake(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	current := p.reload()
	if request.SupportsCertificate(current) != nil {
		return new(tls.Certificate), nil
	}
	return current, nil
}

// reload reads the files again. It returns the last usable pair if they are missing, incomplete or
// mismatched, as they may be while they are replaced, or if one is a pipe.
func (p *keyPair) reload() *tls.Certificate {
	p.mu.Lock()
	defer p.mu.Unlock()
	cert, certErr := parse.ReadFile(p.certFile, maxSecretFileBytes)
	key, keyErr := parse.ReadFile(p.keyFile, maxSecretFileBytes)
	if certErr != nil || keyErr != nil || endsInsideBlock(p.decode(cert)) {
		return p.last
	}
	if renewed, err := tls.X509KeyPair([]byte(p.decode(cert)), []byte(p.decode(key))); err == nil {
		p.last = &renewed
	}
	return p.last
}

// endsInsideBlock reports whether PEM text is truncated. crypto/tls would ignore the incomplete block,
// and so send a chain without its intermediate.
func endsInsideBlock(text string) bool {
	lastLine := text[strings.LastIndexByte(text, '\n')+1:]
	isPartialBoundary := strings.HasPrefix(lastLine, "-") && strings.Count(lastLine, "-----") < 2
	return isPartialBoundary || strings.LastIndex(text, "-----BEGIN") > strings.LastIndex(text, "-----END")
}
