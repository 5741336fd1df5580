package certs_test

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/daemon/certs"
	"holdfast/internal/daemon/certs/certstest"
)

const day = 24 * time.Hour

func forDays(n time.Duration) certstest.Period { return certstest.Period{Until: n * day} }

// bundle returns a file with the certificates of the CAs, or "" if there are none.
func bundle(t *testing.T, cas ...*certstest.Authority) string {
	if len(cas) == 0 {
		return ""
	}
	var names []string
	for _, ca := range cas {
		names = append(names, ca.File)
	}
	return concatFiles(t, names...)
}

// The node's certificate lasts 100 days, and a CA longer unless its name has a number of days.
func TestExpiryCoversTheChainInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type cas = []*certstest.Authority
		root, other, namesake := certstest.New(t, "root"), certstest.New(t, "other"), certstest.New(t, "root")
		middle := root.Certify(t, certstest.New(t, "middle"), certstest.Valid)
		root5, middle7, other3 := root.Certify(t, root, forDays(5)), root.Certify(t, middle, forDays(7)), other.Certify(t, other, forDays(3))
		expiredRoot, namesake3 := root.Certify(t, root, certstest.Period{From: -9 * day, Until: -day}), namesake.Certify(t, namesake, forDays(3))
		crossSigned, crossSigned3 := other.Certify(t, root, certstest.Valid), other.Certify(t, root, forDays(3))
		n1 := middle.Issue(t, forDays(100), "n1")
		for name, c := range map[string]struct {
			sent, ca, clientCA cas
			days               time.Duration
			subject            string // in the warning; empty if none is due
		}{
			"the node's certificate":          {cas{middle}, cas{root}, nil, 100, ""},
			"the intermediate":                {cas{middle7}, cas{root}, nil, 7, "middle"},
			"an intermediate in the CA file":  {nil, cas{middle7, root}, nil, 7, "middle"},
			"the root":                        {cas{middle}, cas{other, root5}, nil, 5, "root"},
			"the root of a trusted CA":        {cas{middle}, cas{middle, root5}, nil, 5, "root"},
			"an expired root":                 {cas{middle}, cas{expiredRoot}, nil, -1, "root"},
			"the root in the client CA file":  {cas{middle}, cas{root}, cas{root5}, 5, "root"},
			"a root that is only sent":        {cas{middle, root5}, nil, nil, 5, "root"},
			"a sent root that is not trusted": {cas{middle, root}, cas{root5}, nil, 5, "root"},
			"a cross-signature to nowhere":    {cas{middle, crossSigned}, cas{root5}, nil, 5, "root"},
			"a cross-signature in use":        {cas{middle, crossSigned3}, cas{other}, nil, 3, "root"},
			"an unused cross-signature":       {cas{middle, crossSigned3}, cas{root}, cas{certstest.New(t, "clients")}, 100, ""},
			"an unused CA":                    {cas{middle}, cas{other3, root}, cas{other3}, 100, ""},
			"an unused CA of the same name":   {cas{middle}, cas{namesake3, root}, nil, 100, ""},
			"a root beside its renewal":       {cas{middle}, cas{root5, root, expiredRoot}, nil, 100, ""},
			"CAs that sign each other":        {cas{middle, crossSigned, root.Certify(t, other, certstest.Valid)}, nil, nil, 100, ""},
		} {
			files := certs.Files{Cert: n1.Cert, Key: n1.Key, CA: bundle(t, c.ca...), ClientCA: bundle(t, c.clientCA...)}
			if c.sent != nil {
				files.Cert = concatFiles(t, n1.Cert, bundle(t, c.sent...))
			}
			l := new(logBuffer)
			k := mustOpen(t, files, l)
			if left := time.Until(k.Expires()); left != c.days*day {
				t.Errorf("%s: expires in %v, want %d days", name, left, c.days)
			}
			k.WarnOfExpiry(time.Now())
			if got := l.take(); (got == "") != (c.subject == "") || (got != "" && !strings.Contains(got, `subject="CN=`+c.subject)) {
				t.Errorf("%s: logged %q, want a warning about %q", name, got, c.subject)
			}
		}
	})
}

func TestSelfSignedCertificate(t *testing.T) {
	early := time.Now().Add(time.Hour).Truncate(time.Second)
	files := issueChain(t, early, early.Add(time.Hour))
	files = certs.Files{Cert: files.ClientCA, Key: files.Key, CA: files.ClientCA} // the root has the same key
	if got := mustOpen(t, files, io.Discard).Expires(); !got.Equal(early) {
		t.Errorf("expires at %v, want %v", got, early)
	}
}

// A CA is renewed by hand, however short the lifetime of the certificates that it issues.
func TestShortLivedCertificateDoesNotDelayTheWarningOfItsCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := certstest.New(t, "root")
		ending := root.Certify(t, root, certstest.Period{From: -1000 * day, Until: 10 * day})
		n1 := root.Issue(t, forDays(30), "n1")
		l := new(logBuffer)
		mustOpen(t, certs.Files{Cert: n1.Cert, Key: n1.Key, CA: ending.File}, l).WarnOfExpiry(time.Now())
		if got := l.take(); !strings.Contains(got, "expires soon") {
			t.Errorf("got %q", got)
		}
	})
}
