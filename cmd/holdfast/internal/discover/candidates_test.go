package discover

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/httpapi"
)

func TestHTTPCandidates(t *testing.T) {
	for _, c := range []struct{ scheme, host, reported, want string }{
		{"http", "n1", "", "[]"},
		{"http", "n1", "[::]:80/locks http://n1:80", "[http://n1:80/locks]"},
		{"http", "n1", "[::]:80", "[http://n1:80]"},
		{"http", "n1", "127.0.0.1:81 http://127.0.0.1:81", "[http://n1:81]"}, // a remote node's loopback URL is not a candidate
		{"http", "127.0.0.1", "[::]:81 http://n2:81 http://localhost:91", "[http://localhost:91 http://127.0.0.1:81 http://n2:81]"},
		{"https", "lb", "[::]:81 http://n1:80 https://n1:81", "[https://lb:81 https://n1:81]"}, // no downgrade from HTTPS to HTTP
		{"http", "n1", "[::]:80 tcp://[::]:79 #1", "[http://n1:80]"},
		{"http", "tunnel", "[::]:80 tcp://[::]:7620 #1", "[]"},
		{"http", "localhost", "[::]:80 http://n1:80 http://localhost:91 tcp://[::]:7620 #1", "[http://localhost:91 http://n1:80]"},
	} {
		if got := fmt.Sprint(httpCandidates(c.scheme, c.host, "79", strings.Fields(c.reported))); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestNativeCandidates(t *testing.T) {
	for _, c := range []struct{ reached, advertised, want string }{
		{"n1:7621", "", "[n1:7620]"},
		{"n1:7621", "127.0.0.1:7620", "[n1:7620]"},
		{"localhost:7631", "n2:7620", "[n2:7620]"},
		{"localhost:7631", "localhost:7630", "[localhost:7630]"},
		{"localhost:7631", "", "[]"},
		{"lb:7621", "n1:7620", "[lb:7620 n1:7620]"},
		{"proxy:443", "n1:7620", "[n1:7620]"},
	} {
		node := Node{Native: c.advertised, NativePort: 7620, OwnPorts: httpapi.OwnPorts{HTTPPort: 7621}}
		if got := fmt.Sprint(nativeCandidates(&url.URL{Host: c.reached}, &node)); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
