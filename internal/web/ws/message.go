package ws

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/internal/node/feed"
	"holdfast/internal/web/params"
	"holdfast/internal/web/reply"
)

// message is a request whose op-specific fields are still unparsed.
type message struct {
	op     string
	id     uint64 // 0: none
	fields []params.Field
}

// parseID accepts the integers that JavaScript represents exactly.
var parseID = params.Int[uint64](1, 1<<53-1)

// parseMessage extracts a message's op and id. A failure is a protocol error, because there is no
// id to respond to.
func parseMessage(scratch []params.Field, text []byte) (m message, errResp *reply.Response) {
	all, errResp := params.AppendJSON(scratch[:0], text)
	if errResp != nil {
		return m, errResp
	}
	m.fields = all[:0]
	for _, f := range all {
		var err error
		switch f.Name {
		case "op":
			m.op, err = params.String(f.Value)
		case "id":
			m.id, err = parseID(f.Value)
		default:
			m.fields = append(m.fields, f)
		}
		if err != nil {
			return m, reply.Invalid(f.Name, err.Error())
		}
	}
	if m.op == "" {
		return m, reply.Invalid("op", "is missing")
	}
	return m, nil
}

func (m *message) isBoundAcquire() bool {
	i := slices.IndexFunc(m.fields, func(f params.Field) bool { return f.Name == "bound" })
	if i < 0 {
		return false
	}
	bound, _ := params.Bool(m.fields[i].Value) // handleAcquire reports an invalid value
	return bound
}

type helloInput struct{ auth, owner string }

type watchInput struct {
	prefix string      // "": every key
	types  *watchTypes // nil: all
}

type watchTypes struct {
	notices []feed.Type
	stats   bool
}

var (
	helloSchema = params.Schema[helloInput]{
		params.Optional("auth", func(in *helloInput) *string { return &in.auth }, params.String),
		params.Optional("owner", func(in *helloInput) *string { return &in.owner }, params.Label),
	}
	acquireSchema = params.Acquire(
		params.Optional("bound", func(in *params.Lock) *bool { return &in.Bound }, params.Bool),
		params.Optional("contended", func(in *params.Lock) *bool { return &in.Contended }, params.Bool),
	)
	cancelSchema = params.Schema[uint64]{params.Required("target", func(id *uint64) *uint64 { return id }, parseID)}
	watchSchema  = params.Schema[watchInput]{
		params.Optional("prefix", func(in *watchInput) *string { return &in.prefix }, params.Filter),
		params.Optional("types", func(in *watchInput) **watchTypes { return &in.types }, params.Pointer(parseWatchTypes)),
	}
)

func parseWatchTypes(v params.Value) (types watchTypes, err error) {
	names, err := params.Strings(v)
	if err == nil && len(names) == 0 {
		err = errors.New("is empty: omit it to watch all types")
	}
	for _, name := range names {
		switch t, known := feed.TypeOf(name); {
		case known && slices.Contains(types.notices, t):
			return types, fmt.Errorf("lists %q twice", name)
		case known:
			types.notices = append(types.notices, t)
		case name == "stats":
			types.stats = true
		default:
			return types, fmt.Errorf("unknown event type %q", reply.Truncate(name, 64))
		}
	}
	return types, err
}
