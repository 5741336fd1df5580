//go:build linux

package docs

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"holdfast/internal/test/harness"
)

// varyingJSONPattern matches the tickets, times and numbers of a response.
var varyingJSONPattern = regexp.MustCompile(`[0-9a-f]{32}|[\d.]+`)

func checkShownJSON(t *testing.T, got, shown string) {
	t.Helper()
	mask := func(s string) string { return varyingJSONPattern.ReplaceAllString(strings.TrimSpace(s), "0") }
	if mask(got) != mask(shown) {
		t.Errorf("the node sent\n%s\nbut the page shows\n%s", got, shown)
	}
}

func TestShownPollResponse(t *testing.T) {
	t.Parallel()
	harness.Need(t, "curl")
	node := harness.StartServer(t, harness.Holdfastd)
	harness.Dial(t, node.NativeAddr, "").MustAcquire("job", time.Minute)
	r := newReader(t, repoRoot+"/docs/reference/http-api.md")
	command, shown, _ := strings.Cut(r.block(`"queued"`, "$ curl", "curl -s", "localhost:7621", node.HTTPAddr, "poll=1", "poll=0.01"), "\n")
	checkShownJSON(t, r.start(command).expectExit(0), shown)
}

func TestShownEvents(t *testing.T) {
	t.Parallel()
	node := harness.StartServer(t, harness.Holdfastd)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	socket, _, err := websocket.Dial(ctx, "ws://"+node.HTTPAddr+"/v1/ws", &websocket.DialOptions{Subprotocols: []string{"holdfast.v1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.CloseNow()
	messages := strings.Split(newReader(t, repoRoot+"/docs/reference/websocket.md").block(`"watch"`, "→", ""), "←")
	for _, request := range []string{messages[0], `{"op":"acquire","id":1,"key":"jobs/sync","lease":0.1,"owner":"web-17"}`} {
		if err := socket.Write(ctx, websocket.MessageText, []byte(request)); err != nil {
			t.Fatal(err)
		}
	}
	for shown := messages[1:]; len(shown) > 0; {
		_, got, err := socket.Read(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(got), `"push":"event"`) {
			checkShownJSON(t, string(got), shown[0])
			shown = shown[1:]
		}
	}
}
