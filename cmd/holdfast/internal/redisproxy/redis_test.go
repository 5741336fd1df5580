package redisproxy

import (
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/client/holdfasttest"
	"holdfast/cmd/holdfast/internal/redisproxy/resp"
	"holdfast/internal/test/harness"
	"holdfast/internal/test/testseed"
)

// twins sends each command to a real redis-server and to the proxy.
type twins struct{ redis, proxy *redisConn }

func startTwins(t *testing.T) twins {
	harness.Need(t, "redis-server")
	server := exec.CommandContext(t.Context(), "redis-server", "--port", "0", "--unixsocket", "socket", "--save", "")
	server.Dir = t.TempDir()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Wait() })
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		nc, err := net.Dial("unix", filepath.Join(server.Dir, "socket"))
		if err == nil {
			return twins{newRedisConn(t, nc), startProxy(t, holdfasttest.New(t), Config{}).connect()}
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// ignoredDetail matches what may differ: explanations after an error's gist, and in HELLO the version
// and the connection's ID.
var ignoredDetail = regexp.MustCompile(`( script: [0-9a-f]{40}|: ` + resp.Purpose + `).*|\$version \S+|\$id \S+`)

func (tw twins) compare(args ...string) {
	tw.redis.t.Helper()
	want, got := tw.redis.do(args...), tw.proxy.do(args...)
	if ignoredDetail.ReplaceAllString(got, "") != ignoredDetail.ReplaceAllString(want, "") {
		tw.redis.t.Errorf("%q: got %q, Redis replies %q", args, got, want)
	}
}

func TestCommandsLikeRedis(t *testing.T) {
	tw := startTwins(t)
	const commands = `
		PING; ping a; ping a b; auth x; auth default x; auth ann x; auth
		hello; hello 4; hello x; hello 2 bogus; client getname; client setname n; client getname
		select 1; set k one ex 1000; select 0; get k; select -1; select x; select
		get; get k; get a b; set k; set k v px; set k v px 0; set k v ex -1; set k v px x; set k v px 1.5; set k v px +5; set k v px 05
		set k v nx xx; set k v px 1 ex 1; set k v bogus; set k v ex 9223372036854775807; set k v px 9223372036854775807
		set k value XX EX 1000; SET k value Nx nx eX 5 ex 1000; set k w nx px 9; set k value xx ex 1000; get k; mget k free k; exists k free k
		msetnx free v k v; msetnx a; msetnx a b c; mset a b c; setnx k; ttl free; pttl free; ttl; del; mget
		getrange k 0 -1; getrange k 1 2; getrange k -2 -1; getrange k -1 -2; getrange k 0 -9; getrange k -9 -8; getrange k -8 -9; getrange k 9 99
		getrange k -9223372036854775808 9223372036854775807; getrange free 0 -1; getrange k a 1
		expire free 9; expire k x; expire k; expire k 9223372036854775807; pexpire k 9223372036854775807; expire k -9223372036854775808
		expire k 2000; expire k 0; get k; set k v ex 1000; pexpire k -1; set k v ex 1000; del k free k; set k v ex 1000; unlink k
		echo; echo a; echo a b; exec; discard; multi; discard
		set k v nx pxat 0; set k v exat -1; set k v px 1 pxat 1; set k v exat 9223372036854775807; set k v nx pxat 1; get k; pexpireat k 1
		set k v ex 1000; pexpireat k x; expireat k 9223372036854775807; expireat k -9223372036854775808; pexpireat k -9223372036854775808; get k
		set k v ex 1000; expireat k 1; get k; set k v ex 1000; set k v xx exat 1; get k
		eval x; eval return x; eval return -1; eval return 2 a; evalsha 0000000000000000000000000000000000000000 0
		script load return; script exists 63143B6F8007B98C53CA2149822777B3566F9241 0; evalsha 63143b6f8007b98c53ca2149822777b3566f9241 0
		script flush; evalsha 63143b6f8007b98c53ca2149822777b3566f9241 0; script`
	for _, protocol := range []string{"2", "3"} {
		tw.compare("hello", protocol)
		for command := range strings.FieldsFuncSeq(commands, func(r rune) bool { return r == ';' || r == '\n' }) {
			tw.compare(strings.Fields(command)...)
		}
	}
	tw.compare("quit")
}

// Each key has one value that can be set, because the proxy refuses to overwrite another.
func TestRandomCommandsLikeRedis(t *testing.T) {
	tw := startTwins(t)
	r := testseed.Rand(t)
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	for i := 0; i < 1500 && !t.Failed(); i++ {
		key, other := pick("a", "", "\xff\n", marker), pick("a", "", "b")
		value, ttl := pick(key, key, "wrong"), pick("600000", "900000")
		commands := [][]string{
			{"set", key, key, "px", ttl}, {"set", key, key, pick("nx", "xx"), "px", ttl}, {"select", pick("0", "1")},
			{"get", key}, {"mget", key, other}, {"exists", key, other}, {pick("del", "unlink"), key, other},
			{"getrange", key, pick("0", "1", "-1", "-9"), pick("0", "3", "-2", "-9")}, {"pexpire", key, pick(ttl, "0")},
			{"eval", releaseScript, "1", key, value}, {"eval", extendScript, "1", key, value, ttl}, {"eval", obtainScript, "1", key, key, ttl},
			{"eval", obtainScript, "2", pick("x", "y"), pick("y", "z"), pick("v", "w"), ttl}, {"del", pick("x", "y", "z"), "y"},
			{"eval", `return math.ceil(redis.call("pttl", KEYS[1]) / 300000)`, "1", key},
		}
		tw.compare(commands[r.IntN(len(commands))]...)
	}
}
