package redisproxy

import lua "github.com/yuin/gopher-lua"

// This file converts between replies and Lua values, by the rules that Redis has for RESP2.

func push(L *lua.LState, reply any) int {
	L.Push(toLua(L, reply))
	return 1
}

func toLua(L *lua.LState, reply any) lua.LValue {
	switch r := reply.(type) {
	case int64:
		return lua.LNumber(r)
	case string:
		return lua.LString(r)
	case statusReply:
		return toRecord(L, "ok", string(r))
	case errorReply:
		return toRecord(L, "err", string(r))
	case []any:
		return toList(L, r)
	}
	return lua.LFalse
}

func toRecord(L *lua.LState, field, text string) *lua.LTable {
	table := L.CreateTable(0, 1)
	table.RawSetString(field, lua.LString(text))
	return table
}

func toList[T any](L *lua.LState, elements []T) *lua.LTable {
	table := L.CreateTable(len(elements), 0)
	for _, element := range elements {
		table.Append(toLua(L, element))
	}
	return table
}

// fromLua converts a script's result and subtracts its size from room. It stops once room is
// negative, because a table can contain itself.
func fromLua(value lua.LValue, room *int) any {
	*room -= replyValueBytes
	switch v := value.(type) {
	case lua.LNumber:
		return int64(v)
	case lua.LString:
		*room -= len(v)
		return string(v)
	case lua.LBool:
		if v {
			return int64(1)
		}
	case *lua.LTable:
		if text, ok := v.RawGetString("err").(lua.LString); ok {
			*room -= len(text)
			return errorReply(text)
		}
		if text, ok := v.RawGetString("ok").(lua.LString); ok {
			*room -= len(text)
			return statusReply(text)
		}
		list := []any{}
		for i := 1; *room >= 0 && v.RawGet(lua.LNumber(i)) != lua.LNil; i++ {
			list = append(list, fromLua(v.RawGet(lua.LNumber(i)), room))
		}
		return list
	}
	return nil
}
