package redisproxy

import (
	"context"
	"errors"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// The interpreter has no memory limit. Instead, no instruction or allowed function can allocate more
// than a table of about maxArgs elements, and the instructions are counted.
const (
	maxInstructions     = 5000
	bytesPerInstruction = 512
	maxCallDepth        = 32
	maxStackValues      = 2 * maxArgs
	maxReplyBytes       = 32 << 10
	replyValueBytes     = 32 // what each value of a reply counts in addition to its text
)

// An assignment to a higher index would allocate all elements below it.
func init() { lua.MaxArrayIndex = maxArgs + 1 }

// allowedFunctions lists what scripts may use of Lua's library, by table. newLua adds a few more.
var allowedFunctions = map[string][]string{
	"_G":     {"assert", "error", "ipairs", "next", "pairs", "select", "tonumber", "tostring", "type"},
	"math":   {"ceil", "floor", "max", "min"},
	"string": {"len", "sub"},
	"table":  {"getn"},
}

// vm is a Lua interpreter. Scripts cannot change its globals or libraries, so it can be reused.
type vm struct {
	state   *lua.LState
	globals *lua.LTable
	view    *view // of the running script
	budget  budget
}

func newVM() *vm {
	m := new(vm)
	m.newLua()
	return m
}

func (m *vm) newLua() {
	L := lua.NewState(lua.Options{SkipOpenLibs: true, CallStackSize: maxCallDepth, RegistrySize: maxStackValues})
	for _, open := range []lua.LGFunction{lua.OpenBase, lua.OpenMath, lua.OpenString, lua.OpenTable} {
		L.Pop(open(L))
	}
	tables := map[string]*lua.LTable{"redis": L.SetFuncs(L.NewTable(), map[string]lua.LGFunction{
		"call":         func(L *lua.LState) int { return m.call(L, true) },
		"pcall":        func(L *lua.LState) int { return m.call(L, false) },
		"status_reply": func(L *lua.LState) int { return push(L, statusReply(L.CheckString(1))) },
		"error_reply":  luaErrorReply,
	})}
	for table, names := range allowedFunctions {
		tables[table] = L.NewTable()
		for _, name := range names {
			tables[table].RawSetString(name, L.GetField(L.GetGlobal(table), name))
		}
	}
	m.state, m.globals = L, tables["_G"]
	m.globals.RawSetString("unpack", L.NewFunction(luaUnpack))
	tables["table"].RawSetString("insert", L.NewFunction(luaInsert))
	for name, table := range tables {
		table.ForEach(func(_, value lua.LValue) {
			if f, ok := value.(*lua.LFunction); ok {
				f.GFunction = m.charged(f.GFunction)
			}
		})
		table.Metatable = L.SetFuncs(L.NewTable(), map[string]lua.LGFunction{"__index": refuse("'%.64s' is not available")})
		if name != "_G" {
			m.globals.RawSetString(name, &lua.LUserData{Metatable: readOnly(L, table)})
		}
	}
	L.SetMetatable(lua.LString(""), readOnly(L, tables["string"]))
	L.Env = L.NewTable()
	L.Env.Metatable = readOnly(L, m.globals)
}

// charged makes f count long string arguments as instructions, because it may copy them.
func (m *vm) charged(f lua.LGFunction) lua.LGFunction {
	return func(L *lua.LState) int {
		for i := range L.GetTop() {
			text, _ := L.Get(i + 1).(lua.LString)
			m.budget.used += len(text) / bytesPerInstruction
		}
		return f(L)
	}
}

// readOnly returns a metatable that shows the fields of table and refuses assignments.
func readOnly(L *lua.LState, table *lua.LTable) *lua.LTable {
	meta := L.SetFuncs(L.NewTable(), map[string]lua.LGFunction{"__newindex": refuse("'%.64s' cannot be assigned")})
	meta.RawSetString("__index", table)
	return meta
}

// refuse returns a metamethod that raises an error about its key.
func refuse(format string) lua.LGFunction {
	return func(L *lua.LState) int {
		L.RaiseError(format+": "+purpose, L.Get(2).String())
		return 0
	}
}

func luaErrorReply(L *lua.LState) int {
	text := L.CheckString(1)
	if !strings.Contains(text, " ") { // it has no error code
		text = "ERR " + text
	}
	return push(L, errorReply(text))
}

func luaUnpack(L *lua.LState) int {
	table := L.CheckTable(1)
	first, last := L.OptInt(2, 1), L.OptInt(3, table.Len())
	n := max(float64(last)-float64(first)+1, 0)
	if n > maxArgs {
		L.RaiseError("too many results to unpack")
	}
	for i := range int(n) {
		L.Push(table.RawGet(lua.LNumber(first + i)))
	}
	return int(n)
}

func luaInsert(L *lua.LState) int {
	switch table := L.CheckTable(1); {
	case table.Len() >= maxArgs:
		L.RaiseError("a list may have %d elements", maxArgs)
	case L.GetTop() == 2:
		table.Append(L.Get(2))
	default:
		table.Insert(L.CheckInt(2), L.CheckAny(3))
	}
	return 0
}

// budget is a context that ends after maxInstructions: the interpreter calls Done before each.
type budget struct {
	context.Context
	used int
}

var closedChannel = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

func (b *budget) Done() <-chan struct{} {
	if b.used++; b.used > maxInstructions {
		return closedChannel
	}
	return nil
}

func (b *budget) Err() error {
	return errors.New("more than " + strconv.Itoa(maxInstructions) + " instructions: " + purpose)
}

// run runs a script on v and returns its reply.
func (m *vm) run(script *lua.FunctionProto, v *view, keys, args []string) any {
	L := m.state
	m.view, m.budget = v, budget{Context: context.Background()}
	m.globals.RawSetString("KEYS", toList(L, keys))
	m.globals.RawSetString("ARGV", toList(L, args))
	L.SetContext(&m.budget)
	L.Push(L.NewFunctionFromProto(script))
	if err := L.PCall(0, 1, nil); err != nil {
		m.newLua() // an error can leave upvalues open and the stack enlarged
		raised := err.(*lua.ApiError).Object
		if table, ok := raised.(*lua.LTable); ok && table.RawGetString("err").Type() == lua.LTString {
			return errorReply(table.RawGetString("err").String())
		}
		return errorReply("ERR " + raised.String())
	}
	defer L.SetTop(0)
	room := maxReplyBytes
	if reply := fromLua(L.Get(-1), &room); room >= 0 {
		return reply
	}
	return unsupported("the script's reply is too large")
}

// call is redis.call, which raises an error reply, or redis.pcall, which returns it.
func (m *vm) call(L *lua.LState, raise bool) int {
	var reply any = errorReply("ERR Please specify at least one argument for this redis lib call")
	if args, ok := commandArgs(L); !ok {
		reply = errorReply("ERR Lua redis lib command arguments must be strings or integers")
	} else if len(args) > 0 {
		reply = m.view.call(args)
	}
	if _, failed := reply.(errorReply); failed && raise {
		L.Error(toLua(L, reply), 0)
	}
	return push(L, reply)
}

func commandArgs(L *lua.LState) (args []string, ok bool) {
	args = make([]string, L.GetTop())
	for i := range args {
		switch arg := L.Get(i + 1).(type) {
		case lua.LString:
			args[i] = string(arg)
		case lua.LNumber:
			args[i] = strconv.FormatFloat(float64(arg), 'g', 17, 64)
		default:
			return nil, false
		}
	}
	return args, true
}
