package config

import (
	"strings"
	"testing"

	"holdfast/internal/daemon/certs/certstest"
)

func TestTLSRelations(t *testing.T) {
	ca := certstest.New(t, "ca")
	n1, n2 := ca.Issue(t, certstest.Valid, "n1"), ca.Issue(t, certstest.Valid, "n2")
	for name, c := range map[string]struct {
		vars []string
		want string
	}{
		"sound":          {tlsEnv(n1), ""},
		"no key":         {tlsEnv(n1)[:1], "HOLDFAST_TLS_KEY: is required with HOLDFAST_TLS_CERT"},
		"no certificate": {tlsEnv(n1)[1:], "HOLDFAST_TLS_CERT: is required with HOLDFAST_TLS_KEY"},
		"clients alone":  {[]string{"HOLDFAST_TLS_CLIENT_CA=" + ca.File}, "HOLDFAST_TLS_CERT: is required with HOLDFAST_TLS_CLIENT_CA"},
		"swapped":        {tlsEnv(certstest.Pair{Cert: n1.Cert, Key: n2.Key}), "HOLDFAST_TLS_KEY: " + n2.Key + " is not the key of the certificate in " + n1.Cert},
		"http in the list": {append(tlsEnv(n1), remotePeersEnv, behindProxyEnv, clusterSecretEnv, "HOLDFAST_NODE=n1"),
			"HOLDFAST_PEERS: has n1=http://10.0.0.1:7621 for this node, which serves https: write https:// there"},
		"https in the list": {[]string{"HOLDFAST_PEERS=n1=https://10.0.0.1:7621", clusterSecretEnv, "HOLDFAST_NODE=n1"},
			"HOLDFAST_PEERS: has n1=https://10.0.0.1:7621 for this node, which serves http: write http:// there, or set HOLDFAST_TLS_CERT"},
		"advertised": {append(tlsEnv(n1), "HOLDFAST_ADVERTISE_HTTP=https://locks.example,http://n1:7621"),
			"HOLDFAST_ADVERTISE_HTTP: has http://n1:7621, whose port serves https: write https:// there"},
		"behind a proxy": {[]string{"HOLDFAST_ADVERTISE_HTTP=https://locks.example"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			got := strings.Join(loadEnv(t, c.vars...).Problems, "\n")
			if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
				t.Errorf("got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
}

// A certificate is checked for the host that peers dial, so only if there are any.
func TestCertificateHost(t *testing.T) {
	for peers, want := range map[string]string{
		"": "", "n2=https://b.example:7621": "",
		"n1=https://a.example:7621,n2=https://b.example:7621": "b.example",
		"n1=https://[fd00::1]:7621,n2=https://[fd00::2]:7621": "fd00::2",
	} {
		if got := loadEnv(t, "HOLDFAST_PEERS="+peers, behindProxyEnv, "HOLDFAST_NODE=n2").CertificateFiles().Host; got != want {
			t.Errorf("peers %q: host %q, want %q", peers, got, want)
		}
	}
}

func tlsEnv(p certstest.Pair) []string {
	return []string{"HOLDFAST_TLS_CERT=" + p.Cert, "HOLDFAST_TLS_KEY=" + p.Key}
}

func TestPEMInsteadOfAPathIsNotPrinted(t *testing.T) {
	for _, name := range []string{"HOLDFAST_TLS_CERT", "HOLDFAST_TLS_KEY", "HOLDFAST_TLS_CA", "HOLDFAST_TLS_CLIENT_CA"} {
		s := loadEnv(t, name+"=-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----")
		var out strings.Builder
		s.Print(&out)
		s.PrintProblems(&out)
		if got := out.String(); strings.Contains(got, "c2VjcmV0") || !strings.Contains(got, name+": holds PEM text") {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestCAAloneIsRefused(t *testing.T) {
	s := loadEnv(t, "HOLDFAST_TLS_CA="+certstest.New(t, "ca").File)
	if len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "would serve plaintext") {
		t.Errorf("problems %q, warnings %q", s.Problems, s.Warnings)
	}
}
