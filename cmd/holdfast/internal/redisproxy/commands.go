package redisproxy

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

// keyCommand is a command that uses keys. Scripts can call only these.
type keyCommand struct {
	minArgs, maxArgs int // not counting the name
	keyEvery         int // the distance between its keys; 0 = only the first argument is one
	mayAcquire       bool
	run              func(v *view, name string, args []string) any
}

var keyCommands = map[string]keyCommand{
	"set":       {2, resp.MaxArgs, 0, true, cmdSet},
	"setnx":     {2, 2, 0, true, cmdMSet},
	"mset":      {2, resp.MaxArgs, 2, true, cmdMSet},
	"msetnx":    {2, resp.MaxArgs, 2, true, cmdMSet},
	"get":       {1, 1, 0, false, cmdGet},
	"mget":      {1, resp.MaxArgs, 1, false, cmdMGet},
	"getrange":  {3, 3, 0, false, cmdGetRange},
	"exists":    {1, resp.MaxArgs, 1, false, cmdExists},
	"del":       {1, resp.MaxArgs, 1, false, cmdDel},
	"unlink":    {1, resp.MaxArgs, 1, false, cmdDel},
	"delex":     {1, 3, 0, false, cmdDelEx},
	"delifeq":   {2, 2, 0, false, cmdDelIfEq},
	"pexpire":   {2, resp.MaxArgs, 0, false, cmdExpire},
	"expire":    {2, resp.MaxArgs, 0, false, cmdExpire},
	"pexpireat": {2, resp.MaxArgs, 0, false, cmdExpire},
	"expireat":  {2, resp.MaxArgs, 0, false, cmdExpire},
	"pttl":      {1, 1, 0, false, cmdTTL},
	"ttl":       {1, 1, 0, false, cmdTTL},
}

// KeyCommands returns the names of the commands that use keys, in lower case.
func KeyCommands() []string {
	return append(slices.Sorted(maps.Keys(keyCommands)), "eval", "evalsha")
}

// keyUse returns the keys among the command's arguments.
func (cmd keyCommand) keyUse(args []string) keyUse {
	use := keyUse{mayAcquire: cmd.mayAcquire}
	for i := 0; i < len(args); i += cmp.Or(cmd.keyEvery, len(args)) {
		use.keys = append(use.keys, args[i])
	}
	return use
}

// call runs the key command args[0] on v.
func (v *view) call(args []string) any {
	name := strings.ToLower(args[0])
	if name == "select" && len(args) == 2 { // some scripts begin with it
		if args[1] != strconv.FormatInt(v.db, 10) {
			return resp.Unsupported("a script can SELECT only the database of its connection")
		}
		return resp.OK
	}
	cmd, ok := keyCommands[name]
	if !ok {
		return unknownCommand(args[0])
	}
	if n := len(args) - 1; n < cmd.minArgs || n > cmd.maxArgs {
		return arityError(name)
	}
	return cmd.run(v, name, args[1:])
}

// setOptions are the options of SET, with names in lower case.
type setOptions struct {
	condition, expected string // nx, xx, or ifeq with its value
	unit, expiry        string // one of expiryForms with its value
}

func parseSetOptions(args []string) (o setOptions, err error) {
	for ; len(args) > 0; args = args[1:] {
		switch option := strings.ToLower(args[0]); {
		case (option == "nx" || option == "xx") && (o.condition == "" || o.condition == option):
			o.condition = option
		case option == "ifeq" && o.condition == "" && len(args) > 1:
			o.condition = option
			o.expected = args[1]
			args = args[1:]
		case (option == "px" || option == "ex" || option == "pxat" || option == "exat") && (o.unit == "" || o.unit == option) && len(args) > 1:
			o.unit = option
			o.expiry = args[1]
			args = args[1:]
		case option == "get", option == "keepttl", option == "ifne", option == "ifdeq", option == "ifdne":
			return o, unsupportedOption(args[0])
		default:
			return o, errSyntax
		}
	}
	return o, nil
}

func cmdSet(v *view, name string, args []string) any {
	o, err := parseSetOptions(args[2:])
	var expiry int64
	if err == nil && o.unit != "" {
		if expiry, err = expiryForms[o.unit].parse(name, o.expiry, v.now); err == nil && expiry <= 0 {
			err = invalidExpiry(name)
		}
	}
	if err != nil {
		return err
	}
	if o.condition == "nx" && v.exists(args[0]) {
		return nil
	}
	e := v.get(args[0])
	hasExpectedValue := e.held && e.value == o.expected
	if (o.condition == "xx" && !e.held) || (o.condition == "ifeq" && !hasExpectedValue) {
		return nil
	}
	if o.unit == "" {
		e.set(args[1], noExpiry)
	} else {
		e.setOrExpire(args[1], expiryForms[o.unit].toTTL(expiry, v.now))
	}
	return resp.OK
}

// cmdMSet runs MSET, MSETNX and SETNX.
func cmdMSet(v *view, name string, args []string) any {
	if len(args)%2 != 0 {
		return arityError(name)
	}
	for i := 0; i < len(args) && name != "mset"; i += 2 {
		if v.exists(args[i]) {
			return int64(0)
		}
	}
	for i := 0; i < len(args); i += 2 {
		v.get(args[i]).set(args[i+1], noExpiry)
	}
	if name == "mset" {
		return resp.OK
	}
	return int64(1)
}

func cmdGet(v *view, _ string, args []string) any {
	if e := v.get(args[0]); e.held {
		return e.value
	}
	return nil
}

func cmdMGet(v *view, name string, keys []string) any {
	values := make([]any, len(keys))
	for i := range keys {
		values[i] = cmdGet(v, name, keys[i:])
	}
	return values
}

func cmdGetRange(v *view, _ string, args []string) any {
	start, startOK := resp.ParseInt(args[1])
	end, endOK := resp.ParseInt(args[2])
	if !startOK || !endOK {
		return errNotInteger
	}
	value := v.get(args[0]).value
	if start < 0 && end < 0 && start > end {
		return ""
	}
	n := int64(len(value))
	if start < 0 {
		start = max(n+start, 0)
	}
	if end < 0 {
		end = max(n+end, 0)
	}
	end = min(end, n-1)
	if start > end {
		return ""
	}
	return value[start : end+1]
}

func cmdExists(v *view, _ string, keys []string) any {
	var n int64
	for _, key := range keys {
		if v.exists(key) {
			n++
		}
	}
	return n
}

func cmdDel(v *view, _ string, keys []string) any {
	var n int64
	for _, key := range keys {
		if e := v.get(key); e.held {
			e.delete()
			n++
		}
	}
	return n
}

func cmdDelEx(v *view, name string, args []string) any {
	if len(args) == 2 {
		return arityError(name)
	}
	if len(args) == 3 {
		condition := strings.ToLower(args[1])
		if condition != "ifeq" && condition != "ifne" {
			return unsupportedOption(args[1])
		}
		if equal := v.get(args[0]).value == args[2]; equal != (condition == "ifeq") {
			return int64(0)
		}
	}
	return cmdDel(v, name, args[:1])
}

func cmdDelIfEq(v *view, name string, args []string) any {
	return cmdDelEx(v, name, []string{args[0], "ifeq", args[1]})
}

func cmdExpire(v *view, name string, args []string) any {
	if len(args) > 2 {
		return unsupportedOption(args[2])
	}
	form := expiryForms[name]
	expiry, err := form.parse(name, args[1], v.now)
	if err != nil {
		return err
	}
	e := v.get(args[0])
	if !e.held {
		return int64(0)
	}
	e.setOrExpire(e.value, form.toTTL(expiry, v.now))
	return int64(1)
}

func cmdTTL(v *view, name string, args []string) any {
	v.usesTTL = true
	switch e := v.get(args[0]); {
	case !e.held:
		return int64(-2)
	case name == "pttl" || e.ttl == noExpiry:
		return e.ttl
	default:
		return (e.ttl + 500) / 1000
	}
}

// expiryForm is a way to give an expiry.
type expiryForm struct {
	unit   int64 // milliseconds
	isTime bool  // it counts from 1970 by the proxy's clock, not from now
}

// expiryForms has the options of SET and the commands that set an expiry.
var expiryForms = map[string]expiryForm{
	"px": {1, false}, "ex": {1000, false}, "pxat": {1, true}, "exat": {1000, true},
	"pexpire": {1, false}, "expire": {1000, false}, "pexpireat": {1, true}, "expireat": {1000, true},
}

// parse returns an expiry in milliseconds. Like Redis, it refuses one whose end would overflow.
func (f expiryForm) parse(command, text string, now int64) (int64, error) {
	n, ok := resp.ParseInt(text)
	if !ok {
		return 0, errNotInteger
	}
	limit := int64(math.MaxInt64)
	if !f.isTime {
		limit -= now
	}
	if n > limit/f.unit || n < math.MinInt64/f.unit {
		return 0, invalidExpiry(command)
	}
	return n * f.unit, nil
}

// toTTL returns the milliseconds until an expiry; 0 if it has passed.
func (f expiryForm) toTTL(expiry, now int64) int64 {
	expiry = max(expiry, 0)
	if f.isTime {
		expiry -= now
	}
	return max(expiry, 0)
}

func invalidExpiry(command string) error {
	return resp.Errorf("ERR invalid expire time in '%s' command", command)
}

func unsupportedOption(name string) resp.Error {
	return resp.Unsupported("the option '%.64s' is not supported", name)
}
