// Package script runs a Lua script as Redis does, or refuses it. It knows nothing of locks: the
// caller supplies the commands that redis.call runs.
//
// The interpreter is gopher-lua, which has no memory limit and differs from Redis's Lua 5.1 in places.
// So Compile passes over the syntax tree three times:
//
//   - compile.go refuses what could exhaust memory or cannot be corrected;
//   - analysis.go finds out which keys the script can use;
//   - rewrite.go replaces the constructs that gopher-lua gets wrong with equivalent ones.
//
// A VM (vm.go) runs the result with a limit on instructions, and with its own versions of Lua's library
// functions (library.go, numbers.go). convert.go maps between Lua values and Redis replies.
//
// The tests are in package redisproxy. They compare scripts with a real Redis through the whole proxy.
package script
