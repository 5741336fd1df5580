package cli

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/cmd/holdfast/internal/discover"
	"holdfast/cmd/holdfast/internal/session"
	"holdfast/internal/clientside/connenv"
)

func TestWarnsAboutMistakenAddrVars(t *testing.T) {
	for env, warns := range map[string]bool{
		"HOLDFAST_ADDR=n1 HOLDFAST_ADDRS=n2": true,
		"HOLDFAST_HTTP_ADDR=0.0.0.0:7621":    false, "HOLDFAST_PORT=8000 HOLDFAST_ADDRS=n2": false,
	} {
		var stderr strings.Builder
		NewApp("test", strings.Fields(env), nil, &stderr).addressLists(&HTTPFlags{})
		if strings.Contains(stderr.String(), "is ignored") != warns {
			t.Errorf("%s: %q", env, &stderr)
		}
	}
}

func TestNoPortIsGuessedForANodeThatIsDown(t *testing.T) {
	var got Target
	got.applyDiscovery([]*url.URL{{Host: "n1:7621"}, {Host: "n2:7621"}}, []discover.Native{{Addr: "n1:9000"}, {}}, []error{nil, syscall.ECONNREFUSED})
	if !slices.Equal(got.Addrs, []string{"n1:9000"}) || len(got.Undiscovered) != 1 {
		t.Errorf("%+v", got)
	}
}

func TestNoFallbackToLocalhost(t *testing.T) {
	for _, env := range []string{"HOLDFAST_ADDRS=", "HOLDFAST_HTTP_ADDRS= ", "HOLDFAST_PORT=8000", "HOLDFAST_HTTP_ADDR=n1:7621", "HOLDFAST_URL=http://me:s3cret@n1"} {
		a := NewApp("test", []string{env}, nil, io.Discard)
		_, native := a.ResolveTarget("")
		_, http := a.NewAPIClient(&HTTPFlags{}, 0)
		for _, err := range []error{native, http} {
			if name, _, _ := strings.Cut(env, "="); !strings.HasPrefix(fmt.Sprint(err), name+" is set") || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("%s: %v", env, err)
			}
		}
		a.Conn.Addrs = "n1"
		if _, err := a.ResolveTarget(""); err != nil {
			t.Errorf("%s with --addr: %v", env, err)
		}
	}
	for _, env := range []string{"HOLDFAST_HTTP_ADDR=0.0.0.0:7621", "HOLDFAST_URL=n1 HOLDFAST_ADDRS=n2", "HOLDFAST_ADDRS= HOLDFAST_HTTP_ADDRS=n2"} {
		if _, err := NewApp("test", strings.Fields(env), nil, io.Discard).Route(&HTTPFlags{}); err != nil {
			t.Errorf("%s: %v", env, err)
		}
	}
}

func TestAuthTokenSelectsHTTPS(t *testing.T) {
	const list = "n1 localhost [::1] http://n2:7621"
	for _, c := range []struct {
		cfg  session.Config
		want string
	}{
		{session.Config{AuthToken: "t"}, "[https://n1:7621 http://localhost:7621 http://[::1]:7621 http://n2:7621]"},
		{session.Config{AuthToken: "t", TLS: connenv.TLS{Off: true}}, "[http://n1:7621 http://localhost:7621 http://[::1]:7621 http://n2:7621]"},
	} {
		if got, err := parseHTTPAddrs(list, c.cfg); fmt.Sprint(got) != c.want {
			t.Errorf("%+v: %v, %v", c.cfg, got, err)
		}
	}
}

func TestParseAddrs(t *testing.T) {
	for list, want := range map[string]string{
		"7630\n:7640 n1,":         "127.0.0.1:7630 127.0.0.1:7640 n1:7620",
		"127.0.0.1:1":             "127.0.0.1:1",
		"n1, n2:7630 ,n1:7620":    "n1:7620 n2:7630",
		"[::1]:7630,::1,[fe80::]": "[::1]:7630 [::1]:7620 [fe80::]:7620",
	} {
		if got, err := parseAddrs(list); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%q: %q, %v; want %q", list, got, err, want)
		}
	}
	for _, list := range []string{",", "n1:0", "n1:65536", "n1:http", "http://n1:7621", "a:b:c"} {
		if got, err := parseAddrs(list); err == nil {
			t.Errorf("%q: %q; want an error", list, got)
		}
	}
}

func TestParseHTTPAddrs(t *testing.T) {
	for list, want := range map[string]string{
		"n1":                             "http://n1:7621",
		"n1, https://N2/ ,n1:7621,n3:80": "http://n1:7621 https://N2:443 http://n3:80",
		"n1/locks,https://n2/a/b/":       "http://n1:7621/locks https://n2:443/a/b",
		"http://[::1],::1":               "http://[::1]:80 http://[::1]:7621",
	} {
		if got, err := parseHTTPAddrs(list, session.Config{}); err != nil || strings.Trim(fmt.Sprint(got), "[]") != strings.Trim(want, "[]") {
			t.Errorf("%q: %v, %v; want %s", list, got, err, want)
		}
	}
	if got, err := parseHTTPAddrs("n1", session.Config{TLS: connenv.TLS{Config: &tls.Config{}}}); err != nil || got[0].String() != "https://n1:7621" {
		t.Errorf("with TLS: %v, %v", got, err)
	}
	for _, list := range []string{"", ",", "ftp://n1", "http://", "http://u:p@n1", "http://n1/locks?x", "http:/n1", "http://n1?x", "n1:0", "http://n1:http"} {
		if got, err := parseHTTPAddrs(list, session.Config{}); err == nil {
			t.Errorf("%q: %v; want an error", list, got)
		}
	}
}
