package resp

import (
	"fmt"
	"slices"
	"strings"
)

// Error is an error reply.
type Error struct {
	Text string // begins with a code, such as ERR
	// Kind is set if Redis might have served the command. It is Text without anything that a client
	// has chosen, so it can be logged, and there are only so many.
	Kind string
}

func (e Error) Error() string { return e.Text }

// ERR is only for what Redis would reject too. PhpRedis turns it into false, which a lock library takes
// for "someone else has the key". Libraries raise these codes, and do not repeat the command. They do
// repeat it after CLUSTERDOWN or TRYAGAIN, and a repeated DEL could free the next holder's lock.
const (
	CodeRefused     = "REFUSED"     // Redis would have run the command, but the proxy or the cluster does not
	CodeUnavailable = "UNAVAILABLE" // the command has failed for now, and may or may not have taken effect
)

// Purpose ends the text of Unsupported.
const Purpose = "holdfast redis-proxy serves locks only and is not a Redis"

// Errorf returns an error that Redis would give too. The format must begin with a code.
func Errorf(format string, args ...any) Error { return Error{Text: fmt.Sprintf(format, args...)} }

// Refusal is Errorf for an error that has a Kind. Arguments of the type int must not come from a client.
func Refusal(format string, args ...any) Error {
	shown := slices.Clone(args)
	for i, arg := range args {
		if _, isLimit := arg.(int); !isLimit && !slices.Contains(knownNames, strings.ToLower(fmt.Sprint(arg))) {
			shown[i] = "..."
		} else if !isLimit {
			shown[i] = strings.ToLower(fmt.Sprint(arg))
		}
	}
	return Error{fmt.Sprintf(format, args...), fmt.Sprintf(format, shown...)}
}

// Unsupported returns the Refusal for something that Redis can do and a lock cannot.
func Unsupported(format string, args ...any) Error {
	e := Refusal(CodeRefused+" "+format, args...)
	e.Text += ": " + Purpose
	return e
}

// knownNames are the commands, options and Lua globals that lock libraries and their drivers try. Any
// other word in their place could be a value or a password.
var knownNames = strings.Fields(`
	watch unwatch multi exec publish spublish subscribe psubscribe ssubscribe unsubscribe punsubscribe monitor
	setex psetex getset getdel getex persist pexpiretime incr incrby decr decrby type keys scan rename
	hset hsetnx hget hgetall hdel hexists hincrby hlen sadd srem smembers scard
	lpush rpush lpop rpop blpop brpop lindex lrem llen zadd zrem zcard zcount zrange zrank zscore zremrangebyscore
	time wait command config cluster sentinel role readonly fcall function eval evalsha eval_ro evalsha_ro flushdb dbsize
	tracking caching no-evict list
	get keepttl ifeq ifne ifdeq ifdne nx xx gt lt
	cjson cmsgpack struct bit pcall xpcall format find match gsub concat remove sort random
	log setresp sha1hex replicate_commands`)
