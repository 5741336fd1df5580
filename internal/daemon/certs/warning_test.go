package certs_test

import (
	"crypto/x509"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/daemon/certs"
	"holdfast/internal/daemon/certs/certstest"
)

const refusalLine = `level=WARN msg="peers may refuse`

func nodeFiles(pair certstest.Pair, ca string) certs.Files {
	return certs.Files{Cert: pair.Cert, Key: pair.Key, CA: ca, Peers: true, Host: "n1"}
}

func replaceFile(t *testing.T, name, with string) {
	t.Helper()
	if err := os.Rename(concatFiles(t, with), name); err != nil {
		t.Fatal(err)
	}
}

// Files that a peer would refuse still load, with a warning that gives the reason.
func TestCertificateIsCheckedAsAPeerWould(t *testing.T) {
	ca, other := certstest.New(t, "ca"), certstest.New(t, "other")
	issue := func(by *certstest.Authority, valid certstest.Period, host string, usages ...x509.ExtKeyUsage) certstest.Pair {
		pair := by.IssueFor(t, usages, valid, host)
		return certstest.Pair{Cert: concatFiles(t, pair.Cert), Key: concatFiles(t, pair.Key)}
	}
	through := func(middle *certstest.Authority) certstest.Pair {
		pair := issue(middle, certstest.Valid, "n1")
		return certstest.Pair{Cert: concatFiles(t, pair.Cert, middle.File), Key: pair.Key}
	}
	good, expiredCA := issue(ca, certstest.Valid, "n1"), ca.Certify(t, ca, certstest.Expired).File
	middle := ca.Certify(t, certstest.New(t, "middle"), certstest.Valid)
	mutual := func(clientCA string) certs.Files {
		files := nodeFiles(good, ca.File)
		files.ClientCA = clientCA
		return files
	}
	for name, c := range map[string]struct {
		files  certs.Files
		reason string
	}{
		"valid":                   {nodeFiles(good, ca.File), ""},
		"both CAs":                {nodeFiles(good, bundle(t, other, ca)), ""},
		"an intermediate":         {nodeFiles(through(middle), ca.File), ""},
		"only for servers":        {nodeFiles(issue(ca, certstest.Valid, "n1", x509.ExtKeyUsageServerAuth), ca.File), ""},
		"mutual TLS":              {mutual(ca.File), ""},
		"a single node":           {certs.Files{Cert: good.Cert, Key: good.Key, CA: other.File}, ""},
		"no certificate":          {nodeFiles(certstest.Pair{}, ca.File), ""},
		"another CA":              {nodeFiles(good, other.File), "unknown authority"},
		"a CA of the same name":   {nodeFiles(good, certstest.New(t, "ca").File), "unknown authority"},
		"no CA file":              {nodeFiles(good, ""), "x509: "}, // the system words the reason
		"another name":            {nodeFiles(issue(ca, certstest.Valid, "n2"), ca.File), "valid for n2, not n1"},
		"only for clients":        {nodeFiles(issue(ca, certstest.Valid, "n1", x509.ExtKeyUsageClientAuth), ca.File), "incompatible key usage"},
		"no intermediate":         {nodeFiles(issue(middle, certstest.Valid, "n1"), ca.File), "unknown authority"},
		"expired":                 {nodeFiles(issue(ca, certstest.Expired, "n1"), ca.File), "has expired"},
		"an expired intermediate": {nodeFiles(through(ca.Certify(t, middle, certstest.Expired)), ca.File), "has expired"},
		"an expired root":         {nodeFiles(good, expiredCA), "has expired"},
		"an expired client CA":    {mutual(expiredCA), "as a client certificate: x509: certificate has expired"},
	} {
		l := new(logBuffer)
		warning := mustOpen(t, c.files, l).Warning()
		logged := l.take()
		if c.reason == "" && warning+logged != "" {
			t.Errorf("%s: warns %q, and logs %q", name, warning, logged)
		}
		if c.reason != "" && !(strings.Contains(warning, c.reason) && strings.Contains(logged, c.reason) && strings.Contains(logged, refusalLine)) {
			t.Errorf("%s: warns %q, and logs %q; want %q", name, warning, logged, c.reason)
		}
	}
}

// expectWarning waits for three polls. The warning must then contain text, or be empty like it, and
// the log must have got that many refusals.
func expectWarning(t *testing.T, k *certs.Reloader, l *logBuffer, text string, lines int) {
	t.Helper()
	for range 3 {
		waitForPoll()
	}
	if got, n := k.Warning(), l.count(refusalLine); (got == "") != (text == "") || !strings.Contains(got, text) || n != lines {
		t.Errorf("warning %q and %d lines, want %q and %d", got, n, text, lines)
	}
}

func TestWarningFollowsTheFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, other := certstest.New(t, "ca"), certstest.New(t, "other")
		files := nodeFiles(ca.Issue(t, certstest.Valid, "n1"), bundle(t, ca))
		k, l := runReloader(t, files)
		expectWarning(t, k, l, "", 0)

		replaceFile(t, files.CA, other.File)
		expectWarning(t, k, l, "unknown authority", 1)
		ca.Issue(t, certstest.Valid, "n1") // a second attempt is logged too
		expectWarning(t, k, l, "unknown authority", 1)

		replaceFile(t, files.CA, bundle(t, other, ca))
		if _, err := k.Reload(); err != nil || k.Warning() != "" || l.count("passes the check") != 1 {
			t.Errorf("after a reload of the right CA: %v, warning %q", err, k.Warning())
		}
	})
}

func TestWarningFollowsTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := certstest.New(t, "ca")
		k, l := runReloader(t, nodeFiles(ca.Issue(t, certstest.Period{From: time.Minute, Until: 2 * time.Minute}, "n1"), ca.File))
		expectWarning(t, k, l, "is before", 1)
		time.Sleep(time.Minute)
		expectWarning(t, k, l, "", 0)
		time.Sleep(time.Minute)
		expectWarning(t, k, l, "is after", 1)
	})
}

// Under mutual TLS a renewal from another CA is not loaded, and the node would not start with it.
func TestWarningAboutUnusableFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := certstest.New(t, "ca")
		files := nodeFiles(ca.Issue(t, certstest.Valid, "n1"), ca.File)
		files.ClientCA = ca.File
		k, l := runReloader(t, files)
		renewed := certstest.New(t, "other").Issue(t, certstest.Valid, "n1")
		replaceFile(t, files.Cert, renewed.Cert)
		if waitForPoll(); k.Warning() != "" {
			t.Errorf("warning %q about files that are being written", k.Warning())
		}
		replaceFile(t, files.Key, renewed.Key)
		expectWarning(t, k, l, "a restart would fail", 0)
		ca.Issue(t, certstest.Valid, "n1")
		expectWarning(t, k, l, "", 0)
	})
}
