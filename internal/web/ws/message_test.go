package ws

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"holdfast/internal/node/feed"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// FuzzMessage compares parseMessage with encoding/json: an accepted message is one JSON object with
// the same op and id. Decoding its fields with any schema must not panic.
func FuzzMessage(f *testing.F) {
	for _, seed := range []string{
		`{"op":"acquire","id":1,"key":"k","lease":1.5,"wait":"1m","try":true,"ticket":"000102030405060708090a0b0c0d0e0f"}`,
		`{"op":"watch","prefix":"a/","types":["role","grant","stats"]}`, `{"op":"watch","types":[]}`, `{"op":"watch","types":["\n"]}`,
		`{"op":"hello","auth":"s","owner":"\u00e4\ud83d\ude00"}`, `{"op":"cancel","id":2,"target":1}`, `{"op":"release","id":3,"key":"k","token":"9007199254740993"}`,
		`{}`, `[]`, `{"op":1}`, `{"op":"x","id":1e3}`, `{"op":"x","a":[1]}`, `{"op":"x","a":["b",]}`, `{"op":"x","a":[["b"]]}`, "{\"op\":\"\xff\"}",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := parseMessage(nil, text)
		if err != nil {
			return
		}
		// Decode into a map: with a struct, encoding/json would match "Id" to "id", which this
		// protocol does not.
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(text, &fields); err != nil {
			t.Fatalf("%q is taken: %v", text, err)
		}
		var op string
		var id any = 0 // a number, or one in a string; a float64 holds every valid id exactly
		read := func(name string, into any) bool {
			return fields[name] == nil || json.Unmarshal(fields[name], into) == nil
		}
		ok := read("op", &op) && read("id", &id)
		if n, _ := strconv.ParseFloat(strings.TrimSpace(fmt.Sprint(id)), 64); !ok || op != m.op || n != float64(m.id) {
			t.Fatalf("%q is read as %q, %d", text, m.op, m.id)
		}
		for _, decode := range []func(*message) *reply.Response{
			func(m *message) *reply.Response { _, err := acquireSchema.Decode(m.fields); return err },
			func(m *message) *reply.Response { _, err := watchSchema.Decode(m.fields); return err },
			func(m *message) *reply.Response { _, err := helloSchema.Decode(m.fields); return err },
			func(m *message) *reply.Response { _, err := cancelSchema.Decode(m.fields); return err },
			func(m *message) *reply.Response { _, err := params.Extend.Decode(m.fields); return err },
		} {
			if err := decode(&m); err != nil && err.Plain == "" {
				t.Fatal("a refusal without words")
			}
		}
	})
}

func TestMessageFields(t *testing.T) {
	m, err := parseMessage(nil, []byte(` { "types" : [ "role" , "stats" ] , "op" : "watch", "prefix":"" } `))
	if err != nil {
		t.Fatal(err)
	}
	in, err := watchSchema.Decode(m.fields)
	if err != nil || in.prefix != "" || !in.types.stats || !slices.Equal(in.types.notices, []feed.Type{feed.Role}) {
		t.Errorf("%+v, %v", in, err)
	}
	if _, err := parseMessage(nil, []byte(`{"op":"x"`+strings.Repeat(`,"a":1`, 3)+"}")); err == nil {
		t.Error("a field twice is taken")
	}
	many := `{"op":"x"`
	for i := range 32 {
		many += `,"` + strings.Repeat("f", i+1) + `":1`
	}
	if _, err := parseMessage(nil, []byte(many+"}")); err == nil {
		t.Error("too many fields are taken")
	}
}
