package access

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
)

// shownToOperators has, for each view of keys, something that it shows. Without that control, an
// empty view would pass for a filtered one.
var shownToOperators = map[string][]string{
	"GET /v1/holders?key=$HELD":          {"$OWNER", "$VALUE", "$TOKEN"},
	"GET /v1/lock?key=$HELD":             {"$OWNER", "$VALUE", "$TOKEN", "$WAITTICKET"},
	"GET /v1/locks":                      {"$HELD", "$OWNER", "$TOKEN"},
	"GET /v1/history":                    {"$FREE", "$OWNER", "$ENDED"},
	"GET /v1/hot-keys":                   {"$FREE"},
	"GET /v1/owner?name=$OWNER":          {"$HELD", "$TOKEN"},
	"GET /v1/similar-owners?name=owner1": {"$OWNER"},
	"GET /v1/deadlocks":                  {"$HELD", "$OWNER"},
	"GET /":                              {"$HELD"},
	"GET /ui/locks":                      {"$HELD", "$OWNER", "$TOKEN"},
	"GET /ui/lock?key=$HELD":             {"$OWNER", "$VALUE", "$TOKEN", "$WAITTICKET"},
	"GET /ui/owner?name=$OWNER":          {"$HELD"},
	"GET /ui/history":                    {"$FREE", "$OWNER"},
	"GET /ui/deadlocks":                  {"$HELD"},
	"GET /ui/events":                     {"$FREE", "$ENDED", wrongTokenReason},
	"GET /ui/clients":                    {"$OWNER"},
	"GET /ui/node":                       {"HOLDFAST_CLUSTER_SECRET", "HOLDFAST_AUTH_TOKEN"},
}

// No view shows a key, its owners or its values to a token of other keys, a fencing token or a ticket
// to anyone but an operator, or a secret to anyone.
func TestViewsHide(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := startCluster(t, false, "HOLDFAST_AUTH_TOKEN="+clientToken)
	f := c.shared
	ended := f.addHistory(t)
	fill := func(text string) string { return f.fill(strings.ReplaceAll(text, "$ENDED", ended)) }
	requests := viewRequests()
	for request, shown := range shownToOperators {
		requests = append(requests, request)
		for _, text := range shown {
			harness.Poll(t, text+" in "+request, func() bool {
				return strings.Contains(c.do(t, c.active, fill(request), tokenHeader(operator)).body, fill(text))
			})
		}
	}
	secrets := []string{secretPrefix, clusterSecret}
	handles := append([]string{"$TOKEN", "$ENDED", "$GRANTTICKET", "$WAITTICKET"}, secrets...)
	contents := append([]string{"$HELD", "$FREE", "$OWNER", "$VALUE", wrongTokenReason}, handles...)
	for who, hidden := range map[credential][]string{
		operator: secrets, {"alice", "read", "all"}: handles, {"bob", "lock+read", "app"}: handles,
		{"alice", "read", "other"}: contents, {"alice", "operate", "other"}: contents,
	} {
		for _, request := range requests {
			for _, to := range []*harness.Server{c.active, c.standby} {
				got := c.do(t, to, fill(request), tokenHeader(who)).String()
				for _, text := range hidden {
					if !strings.Contains(request, text) && strings.Contains(got, fill(text)) {
						t.Errorf("%s shows %s to %v", request, text, who)
					}
				}
			}
		}
	}
}

// viewRequests returns each GET that needs an auth token, also without its filter.
func viewRequests() (all []string) {
	for _, op := range httpOperations {
		if strings.HasPrefix(op.request, "GET ") && !isPublic(op) {
			all = append(all, op.request, regexp.MustCompile(`prefix=\$HELD&?`).ReplaceAllString(op.request, ""))
		}
	}
	return slices.Compact(all)
}

// addHistory makes the free key appear in the history and the events, and returns the fencing token of
// its ended grant. It also adds a failed authentication, and a deadlock with another owner.
func (f *fixture) addHistory(t *testing.T) (token string) {
	c := f.cluster
	post := func(target string) string {
		return c.do(t, c.active, f.fill("POST /v1/"+target), tokenHeader(operator)).body
	}
	token = regexp.MustCompile(`"token":(\d+)`).FindStringSubmatch(post("acquire?lease=30&key=$FREE&owner=$OWNER"))[1]
	post("acquire?lease=30&key=$FREE&wait=0.001")
	post("admin/force-release?key=$FREE&reason=r&token=" + token)
	c.do(t, c.active, "GET /v1/node", tokenHeader(wrongToken))

	other := harness.Dial(t, c.active.NativeAddr, operator.secret())
	other.MustAcquire("app/other", time.Hour)
	other.Send(harness.Acquire(f.held, time.Hour))
	f.conn.Send(harness.Acquire("app/other", time.Hour))
	return token
}

// A watcher gets the events of its own keys, and fencing tokens only if it is an operator.
func TestWatchHides(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false)
	watchers := map[credential]func(until string) string{}
	for _, who := range []credential{operator, {"alice", "lock+read", "app"}, {"alice", "operate", "other"}} {
		watchers[who] = c.watch(t, who)
	}
	f := c.newFixture(t)
	ended := f.addHistory(t)
	for _, key := range []string{"app/last", "pp/last"} {
		c.do(t, c.active, "POST /v1/acquire?lease=30&key="+key, tokenHeader(operator))
	}
	for who, read := range watchers {
		events := read(`/last"`)
		for text, want := range map[string]bool{
			f.held: who.keys != "other", f.free: who.keys != "other", f.owner: who.keys != "other",
			f.fill("$TOKEN"): who == operator, ended: who == operator, wrongTokenReason: who == operator, secretPrefix: false,
		} {
			if strings.Contains(events, text) != want {
				t.Errorf("%v: want %t for %q in\n%s", who, want, text, events)
			}
		}
	}
}

// watch subscribes to all events. It returns a function that reads messages up to one with some text.
func (c *cluster) watch(t *testing.T, who credential) func(until string) string {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	t.Cleanup(cancel)
	socket, _, err := websocket.Dial(ctx, "ws://"+c.active.HTTPAddr+"/v1/ws", &websocket.DialOptions{HTTPHeader: tokenHeader(who)})
	check(t, err)
	t.Cleanup(func() { socket.CloseNow() })
	read := func(until string) (all string) {
		for !strings.Contains(all, until) {
			_, text, err := socket.Read(ctx)
			check(t, err)
			all += string(text) + "\n"
		}
		return all
	}
	check(t, socket.Write(ctx, websocket.MessageText, []byte(`{"op":"watch"}`)))
	check(t, socket.Write(ctx, websocket.MessageText, []byte(`{"op":"ping","id":1}`)))
	read(`"pong"`)
	return read
}

// A refused acquire names the holder only to a token that may read the key.
func TestRefusedAcquireHidesTheHolder(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false)
	f := c.shared
	for _, scopes := range []string{"lock", "lock+read"} {
		header := tokenHeader(credential{"bob", scopes, "app"})
		for _, got := range []string{
			c.do(t, c.active, f.fill("POST /v1/acquire?lease=30&key=$HELD&try=1"), header).body,
			c.do(t, c.active, f.fill("POST /v1/acquire?lease=30&key=$HELD&wait=0.001"), header).body,
			c.exchange(t, c.active, header, f.fill(`{"op":"acquire","lease":30,"id":1,"key":"$HELD","try":true}`)),
		} {
			mayRead := scopes != "lock"
			if !strings.Contains(got, "not-granted") || strings.Contains(got, f.owner) != mayRead || strings.Contains(got, f.value) != mayRead {
				t.Errorf("with %s: %s", scopes, got)
			}
		}
	}
}

// A list of one's own grants has those of the identity, with their fencing tokens, and no others.
func TestOwnHolders(t *testing.T) {
	t.Parallel()
	c := startCluster(t, false)
	f := c.shared
	for who, want := range map[credential][2]bool{ // the value, and the fencing token
		{"alice", "lock", "app"}: {true, true}, {"alice", "read", "app"}: {true, false},
		{"bob", "lock", "app"}: {false, false}, {"bob", "operate", "app"}: {false, false},
	} {
		got := c.do(t, c.active, f.fill("GET /v1/holders?key=$HELD&own=1"), tokenHeader(who))
		if got.status != 200 || [2]bool{strings.Contains(got.body, f.value), strings.Contains(got.body, f.fill("$TOKEN"))} != want {
			t.Errorf("%v: %v", who, got)
		}
	}
}
