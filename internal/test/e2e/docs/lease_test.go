//go:build linux

package docs

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"holdfast/internal/test/harness"
	"holdfast/internal/web/browsertest"
)

// A proxy delays the first grant until its lease has expired and another client has held the key.
// The recipe must not work under that grant.
func TestLongWaitRecipeWithADelayedGrant(t *testing.T) {
	t.Parallel()
	harness.Need(t, "curl")
	node := harness.StartServer(t, harness.Holdfastd)
	deliver := make(chan struct{})
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.HTTPAddr})
	proxy.ModifyResponse = func(*http.Response) error { <-deliver; return nil }
	front := httptest.NewServer(proxy)
	defer front.Close()
	resume := sync.OnceFunc(func() { close(deliver) })
	defer resume()

	r := newReader(t, repoRoot+"/docs/reference/http-api.md")
	r.writeFile("recipe", r.block("ticket=", "localhost:7621", front.URL, "lease=60", "lease=2"))
	recipe := r.start("./recipe")
	r.awaitOutput("holdfast history report --http "+node.HTTPAddr, "expired")
	other := harness.Dial(t, node.NativeAddr, "").Do(harness.Acquire("report", time.Millisecond)).Token
	resume()
	var token uint64
	_, working, _ := strings.Cut(recipe.expectExit(0), "working with token ")
	if fmt.Sscan(working, &token); other == 0 || token <= other {
		t.Errorf("the recipe worked with token %d after another client had %d", token, other)
	}
}

// The recipe is refused without an auth token, and works with the change that its page describes.
func TestLongWaitRecipeWithAnAuthToken(t *testing.T) {
	t.Parallel()
	harness.Need(t, "curl")
	const page, token = repoRoot + "/docs/reference/http-api.md", "token-of-the-recipe"
	advice := regexp.MustCompile("the line `(.+?)TOKEN` to a file, and add `(.+?)`").FindStringSubmatch(readFile(t, page))
	if advice == nil {
		t.Fatal("the page does not say how the recipe sends an auth token")
	}
	node := harness.StartServer(t, harness.Holdfastd, "HOLDFAST_AUTH_TOKEN="+token)
	r := newReader(t, page)
	r.start(r.block("ticket=", "localhost:7621", node.HTTPAddr)).expect("unauthenticated").expectExit(1)
	r.writeFile("FILE", advice[1]+token+"\n")
	r.start(r.block("ticket=", "localhost:7621", node.HTTPAddr, "curl ", "curl "+advice[2]+" ")).expect("^working").expectExit(0)
}

// The recipe exits with 0 only if its work succeeds and the node then confirms the lock.
func TestLongWaitRecipeExitCode(t *testing.T) {
	t.Parallel()
	harness.Need(t, "curl")
	unavailable := func(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) }
	disconnect := func(http.ResponseWriter) { panic(http.ErrAbortHandler) }
	for _, test := range []struct {
		name, work string
		fault      func(http.ResponseWriter) // answers the first attempts of the last check
		attempts   int32
		want       int
	}{
		{"failed work", "(exit 7)", nil, 0, 7},
		{"lost lock", "post release -d token=$T", nil, 0, 1},
		{"one 503", "true", unavailable, 1, 0},
		{"only 503", "true", unavailable, math.MaxInt32, 1},
		{"one disconnect", "true", disconnect, 1, 0},
		{"only disconnects", "true", disconnect, math.MaxInt32, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			node := harness.StartServer(t, harness.Holdfastd)
			proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.HTTPAddr})
			var extensions atomic.Int32
			front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				if req.URL.Path == "/v1/extend" {
					attempt := extensions.Add(1) - 1 // the first extension precedes the work
					if attempt >= 1 && attempt <= test.attempts {
						test.fault(w)
						return
					}
				}
				proxy.ServeHTTP(w, req)
			}))
			defer front.Close()
			r := newReader(t, repoRoot+"/docs/reference/http-api.md")
			r.writeFile("recipe", r.block("ticket=", "localhost:7621", front.URL, "--retry 10", "--retry 1", `echo "working with token $T"`, test.work))
			r.start("./recipe").expectExit(test.want)
		})
	}
}

// The sample works only if it reads both the grant and the extension within the lease.
func TestWebSocketSampleWithDelayedResponses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		delayed, lease string
		works          bool
	}{
		{"nothing", "60", true},
		{"granted", "1", false},
		{"extended", "1", false},
	} {
		t.Run(c.delayed, func(t *testing.T) {
			node := harness.StartServer(t, harness.Holdfastd)
			tab := browsertest.Open(t, "http://"+node.HTTPAddr, chromedp.Navigate("http://"+node.HTTPAddr))
			sample := newReader(t, repoRoot+"/docs/reference/websocket.md").block("new WebSocket", "localhost:7621", node.HTTPAddr, "lease: 60", "lease: "+c.lease)
			browsertest.Eval[bool](tab, fmt.Sprintf(`{
				window.output = "";
				const console = { log: (line) => window.output += line };
				%s
				const receive = socket.onmessage;
				let withheld;
				socket.onmessage = (event) => {
					const m = JSON.parse(event.data);
					if (m.status === %q) withheld = event;
					else receive(m.push === "lost" && withheld || event);
				};
			} true`, sample, c.delayed))
			tab.WaitUntil("/released|not-holder/.test(window.output)")
			if output := browsertest.Eval[string](tab, "window.output"); strings.Contains(output, "working with token") != c.works {
				t.Errorf("the sample printed %s", output)
			}
		})
	}
}
