package access

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/clitest"
	"holdfast/internal/auth"
	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web"
	"holdfast/internal/web/ui"
	"holdfast/internal/web/ws"
	"holdfast/wire"
)

// Every operation, through every interface, is refused to exactly those callers that its rule
// excludes. A refusal gives its own reason and changes nothing.
func TestRefusals(t *testing.T) {
	t.Parallel()
	for _, ownerOnly := range []bool{false, true} {
		t.Run(fmt.Sprint("owner only ", ownerOnly), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, ownerOnly, "HOLDFAST_LOG_LEVEL=debug")
			for _, via := range c.interfaces(t) {
				for _, op := range via.operations {
					if !ownerOnly || op.op != 0 { // only the lock table reads the setting
						t.Run(via.name+"/"+op.request, func(t *testing.T) { c.testOperation(t, via, op) })
					}
				}
			}
			if got := c.shared.state(t); got != c.sharedState {
				t.Errorf("the views changed\n%sto\n%s", c.sharedState, got)
			}
			for _, log := range []string{c.active.Log.Text(), c.standby.Log.Text()} {
				if leak := regexp.MustCompile(`.*(` + secretPrefix + `|` + clusterSecret + `|holdfast_session).*`).FindString(log); leak != "" {
					t.Errorf("a secret is in the log: %s", leak)
				}
			}
		})
	}
}

// variation is a caller that differs from a rule's control case in one thing.
type variation struct {
	what           string
	who            credential
	status, reason string // of the refusal; empty if the caller is allowed
}

// control returns the caller with the fewest rights that r allows.
func (r rule) control() credential {
	who := credential{"alice", r.scope, "app"}
	switch r.scope {
	case public:
		return noToken
	case anyScope:
		who.scopes = "lock"
	}
	if r.keys == allKeys {
		who.keys = "all"
	}
	return who
}

const (
	otherPrefixReason = `auth token "alice" is limited to keys starting with "APP/" or `
	otherOwnerReason  = "another identity"
)

func (r rule) variations(w wording, ownerOnly bool) []variation {
	if r.scope == public {
		return nil
	}
	control := r.control()
	otherScope, otherPrefix, otherOwner := control, control, control
	otherScope.scopes = map[string]string{"lock": "read", "read": "lock", "operate": "lock+read", anyScope: "read"}[r.scope]
	otherPrefix.keys, otherOwner.name = "other", "bob"
	refusedIf := func(refused bool, what string, who credential, reason string) variation {
		if !refused {
			return variation{what: what, who: who}
		}
		return variation{what, who, w.forbidden, reason}
	}
	all := []variation{
		{"no token", noToken, w.unauthenticated, w.noToken},
		{"a wrong token", wrongToken, w.unauthenticated, w.wrongToken},
		refusedIf(r.scope != anyScope, "another scope", otherScope, fmt.Sprintf(`auth token "alice" lacks the %q scope`, r.scope)),
		refusedIf(r.keys != anyKeys, "another prefix", otherPrefix, otherPrefixReason),
		refusedIf(r.owner == ticketOwner || r.owner == grantOwner && ownerOnly, "another owner", otherOwner, otherOwnerReason),
	}
	if r.keys == allKeys {
		all = append(all, refusedIf(true, "a prefix", credential{"alice", r.scope, "app"}, "this request covers all keys"))
	}
	if r.owner != anyOwner {
		all = append(all,
			refusedIf(r.owner == ticketOwner, "an operator", credential{"bob", "operate", "app"}, otherOwnerReason),
			refusedIf(r.owner == ticketOwner || ownerOnly, "another owner who may read", credential{"bob", "lock+read", "app"}, otherOwnerReason),
			refusedIf(true, "an operator of other keys", credential{"bob", "operate", "other"}, "is limited to keys starting with"))
	}
	return all
}

func (c *cluster) testOperation(t *testing.T, via clientInterface, op operation) {
	allowed := []variation{{what: "the control", who: op.control()}}
	f := c.fixtureFor(t, op)
	before := f.stateFor(t, op)
	for _, v := range op.variations(via.wording, c.ownerOnly) {
		if v.status == "" {
			allowed = append(allowed, v)
			continue
		}
		if via.wording == redisWording {
			v = redisRefusal(op, v)
		}
		got := via.send(t, f, v.who, f.fill(op.request))
		if !strings.Contains(got, v.status) || !strings.Contains(strings.ToLower(got), strings.ToLower(v.reason)) {
			t.Errorf("%s: got %.500q, want %q and %q", v.what, got, v.status, v.reason)
		}
		if strings.Contains(got, f.value) || strings.Contains(got, secretPrefix) {
			t.Errorf("%s: the refusal reveals the value or the auth token: %q", v.what, got)
		}
		if after := f.stateFor(t, op); after != before {
			t.Fatalf("%s: the refused request changed\n%sto\n%s", v.what, before, after)
		}
	}
	for i, v := range allowed {
		if i > 0 {
			f = c.fixtureFor(t, op)
			before = f.stateFor(t, op)
		}
		if got := via.send(t, f, v.who, f.fill(op.request)); !strings.Contains(got, f.fill(op.success)) {
			t.Errorf("%s: got %.500q, want %q", v.what, got, f.fill(op.success))
		}
		if after := f.stateFor(t, op); (after != before) != op.changes {
			t.Fatalf("%s: the state went from\n%sto\n%s", v.what, before, after)
		}
	}
}

// redisRefusal adapts a refusal to the proxy, which reads a grant before it changes it. The node
// withholds the fencing token from another identity and from a caller without the lock scope, so the
// proxy takes the grant for another client's and does not know its value.
func redisRefusal(op operation, v variation) variation {
	if op.rule != redisChange || v.reason != otherOwnerReason && v.who.scopes != "read" {
		return v
	}
	if v.reason = "the key is held by another Holdfast client"; strings.HasPrefix(op.request, "delifeq") {
		v.status, v.reason = ":0", ""
	}
	return v
}

// A new operation or route fails this test until TestRefusals has a row for it.
func TestEveryOperationHasARow(t *testing.T) {
	t.Parallel()
	need := func(kind, name string, rows []operation, matches func(operation) bool) {
		if !slices.ContainsFunc(rows, matches) {
			t.Errorf("the %s %s has no row in operations_test.go", kind, name)
		}
	}
	needWord := func(kind, name string, rows []operation) {
		need(kind, name, rows, func(op operation) bool { return strings.Fields(op.request)[0] == name })
	}
	for _, op := range nativeRequestOps() {
		needWord("native op", string(rune(op)), nativeOperations)
	}
	for _, op := range ws.Operations() {
		needWord("WebSocket op", op, socketOperations)
	}
	for _, name := range clitest.RedisKeyCommands() {
		needWord("Redis command", name, redisOperations)
	}
	rows := append(slices.Clone(httpOperations), signInOperation)
	for _, route := range routes(t) {
		pattern := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(strings.Replace(route, "HEAD ", "GET ", 1), `[^/]+`)
		matches := regexp.MustCompile(`^` + pattern + `($|[? ])`).MatchString
		need("route", route, rows, func(op operation) bool { return matches(op.request) })
	}
	for op := locks.Op(1); int(op) < locks.NumOps; op++ {
		if !slices.Contains(nodeOperations, op) {
			need("table operation", op.String(), slices.Concat(nativeOperations, rows), func(row operation) bool { return row.op == op })
		}
	}
}

// nativeRequestOps returns the ops that the decoder accepts from a client after the hello.
func nativeRequestOps() (ops []wire.Op) {
	for i := range 256 {
		for _, key := range []string{"", "k"} {
			frame := wire.AppendRequest(nil, &wire.Request{Op: wire.OpAcquire, ID: 1, Key: []byte(key), Flags: wire.FlagValue, Value: make([]byte, 200)})
			frame[4], frame[5] = byte(i), 0
			if _, err := new(wire.Request).Decode(frame); err == nil && wire.Op(i) != wire.OpHello {
				ops = append(ops, wire.Op(i))
				break
			}
		}
	}
	return ops
}

// routes returns the routes of a server that has every optional one.
func routes(t *testing.T) []string {
	n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig()})
	check(t, err)
	s, err := web.New(web.Config{Node: n, Auth: auth.NewGuard(nil), UI: ui.Config{Mode: ui.Full}, ServeNative: func(net.Conn) {}})
	check(t, err)
	return s.Routes()
}
