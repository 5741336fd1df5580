package certs

import (
	"bytes"
	"crypto/x509"
	"slices"
)

// firstToExpire returns the certificate that expires first in the chains that the node uses: the one
// to a CA in peerCAs, or else of the system, and the one to a CA in clientCAs if there is one. sent
// is the node's certificate, followed by any intermediates. The unused CAs of a bundle do not count,
// nor does a root that is in none of these lists.
func firstToExpire(sent, peerCAs, clientCAs []*x509.Certificate) *x509.Certificate {
	if peerCAs == nil {
		peerCAs = systemRootsOf(sent)
	}
	first := bestChain(sent[0], slices.Concat(sent[1:], peerCAs), peerCAs).firstToExpire
	if client := bestChain(sent[0], slices.Concat(sent[1:], clientCAs), clientCAs); client.trusted {
		return earlier(first, client.firstToExpire)
	}
	return first
}

// systemRootsOf returns those of the system's CAs that the sent certificates lead to.
func systemRootsOf(sent []*x509.Certificate) (roots []*x509.Certificate) {
	chains, _ := verify(sent, x509.VerifyOptions{KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}) // a private CA is not among them
	for _, chain := range chains {
		roots = append(roots, chain[len(chain)-1])
	}
	return roots
}

// chainSummary describes one path from a certificate towards a root.
type chainSummary struct {
	firstToExpire *x509.Certificate
	trusted       bool // it includes a trusted certificate
}

func (c chainSummary) betterThan(other chainSummary) bool {
	if c.trusted != other.trusted {
		return c.trusted
	}
	return c.firstToExpire.NotAfter.After(other.firstToExpire.NotAfter)
}

// bestChain follows the signatures from cert through the issuers. A renewed or cross-signed CA
// offers several paths, and the trusted one that lasts longest counts. Unlike x509's Verify, it
// also finds a chain that has expired, and goes on from a trusted intermediate to its root.
func bestChain(cert *x509.Certificate, issuers, trusted []*x509.Certificate) chainSummary {
	own := chainSummary{cert, slices.ContainsFunc(trusted, cert.Equal)}
	if isSignedBy(cert, cert) {
		return own
	}
	var best *chainSummary
	for _, issuer := range issuers {
		if !isSignedBy(cert, issuer) {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(issuers), issuer.Equal) // CAs can sign each other
		if above := bestChain(issuer, others, trusted); best == nil || above.betterThan(*best) {
			best = &above
		}
	}
	if best == nil {
		return own
	}
	return chainSummary{earlier(cert, best.firstToExpire), own.trusted || best.trusted}
}

func isSignedBy(cert, issuer *x509.Certificate) bool {
	return bytes.Equal(cert.RawIssuer, issuer.RawSubject) && cert.CheckSignatureFrom(issuer) == nil
}

// earlier returns the certificate that expires first, or a if they expire together.
func earlier(a, b *x509.Certificate) *x509.Certificate {
	if b.NotAfter.Before(a.NotAfter) {
		return b
	}
	return a
}

// verify verifies the first of the sent certificates, with the others as intermediates.
func verify(sent []*x509.Certificate, options x509.VerifyOptions) ([][]*x509.Certificate, error) {
	options.Intermediates = newCertPool(sent[1:])
	return sent[0].Verify(options)
}

// newCertPool returns nil if there are no certificates.
func newCertPool(all []*x509.Certificate) *x509.CertPool {
	if len(all) == 0 {
		return nil
	}
	p := x509.NewCertPool()
	for _, cert := range all {
		p.AddCert(cert)
	}
	return p
}
