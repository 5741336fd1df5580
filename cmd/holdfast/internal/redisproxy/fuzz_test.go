package redisproxy

import (
	"bufio"
	"bytes"
	"slices"
	"testing"
	"unicode/utf8"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
	"holdfast/wire"
)

// checkReply checks that a reply, whatever text it contains, is read as exactly one.
func checkReply(t *testing.T, reply any) {
	for _, protocol := range []int64{2, 3} {
		encoded := resp.AppendReply(nil, reply, protocol)
		r := bufio.NewReader(bytes.NewReader(append(encoded, "+end\r\n"...)))
		readReply(r)
		if next, _ := readReply(r); next != "+end" {
			t.Fatalf("%q is not one reply", encoded)
		}
	}
}

func FuzzRedisCommands(f *testing.F) {
	f.Add(encodeCommand("set", "k", "v", "nx", "px", "1000"))
	f.Add(encodeCommand("no\r\n+such", "command"))
	f.Add([]byte("HELLO 3 AUTH default x SETNAME y\r\nGETRANGE held -3 9\nEXPIRE held 9223372036854775\r\nDELEX held IFEQ value\r\n*1\r\n$99999\r\n"))
	p := &Proxy{cfg: Config{Prefix: "redis/"}, scripts: newScripts()}
	f.Fuzz(func(t *testing.T, input []byte) {
		c := &conn{proxy: p}
		for r := bufio.NewReaderSize(bytes.NewReader(input), resp.MaxLineBytes); ; {
			args, err := resp.ReadCommand(r)
			if err != nil {
				return
			}
			if again, err := resp.ReadCommand(bufio.NewReader(bytes.NewReader(encodeCommand(args...)))); err != nil || !slices.Equal(args, again) {
				t.Fatalf("%q is read back as %q, %v", args, again, err)
			}
			if len(args) == 0 {
				continue
			}
			v := newView(map[string]grant{"held": {held: true, token: 1, value: "value", ttl: 1000}})
			checkReply(t, c.sessionCommand(args[0], args))
			checkReply(t, v.call(args))
			steps, _ := newTransaction(&request{conn: c, args: args}).plan(v)
			for _, s := range steps {
				if s.action != release && s.action != verify && s.action != confirm && s.lease.Milliseconds() != s.ttl {
					t.Fatalf("%q: a lease of %v for %d ms", args, s.lease, s.ttl)
				}
			}
		}
	})
}

func FuzzRedisEncoding(f *testing.F) {
	f.Add("", marker)
	f.Add("\n", marker+"Cg")
	f.Add("\xff", marker+"_x")
	f.Fuzz(func(t *testing.T, a, b string) {
		if stored, err := encodeValue(a); err == nil {
			if back, ok := decodeValue(stored); !ok || back != a || stored == "" || !utf8.ValidString(stored) {
				t.Fatalf("%q is stored as %q and read as %q", a, stored, back)
			}
		} else if len(a) <= maxBinaryValueBytes {
			t.Fatalf("%q: %v", a, err)
		}
		if value, ok := decodeValue(b); ok && value == a && b != encode(a, utf8.ValidString(a)) {
			t.Fatalf("%q has two stored forms", a)
		}
		nameA, err := encodeKey("p/", 0, a)
		nameB, _ := encodeKey("p/", 0, b)
		if err == nil && (wire.CheckKey([]byte(nameA)) != nil || (nameA == nameB) != (a == b)) {
			t.Fatalf("the keys %q and %q become %q and %q", a, b, nameA, nameB)
		}
	})
}
