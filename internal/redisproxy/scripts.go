package redisproxy

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

const (
	maxScripts   = 128
	maxFunctions = 16 // of one script
	// numVMs limits the scripts that compile or run at once, and so their memory. A script never
	// waits, so a few are enough.
	numVMs = 2
)

type script struct {
	sha, source string
	code        *lua.FunctionProto
}

// scripts is the script cache and the pool of interpreters.
type scripts struct {
	vms chan *vm

	mu    sync.Mutex
	bySHA map[string]*script
}

func newScripts() *scripts {
	s := &scripts{vms: make(chan *vm, numVMs), bySHA: map[string]*script{}}
	for range numVMs {
		s.vms <- newVM()
	}
	return s
}

// prepare returns the operation for the arguments of EVAL or EVALSHA.
func (s *scripts) prepare(name string, args []string) (operation, keyUse, error) {
	if len(args) < 2 {
		return nil, keyUse{}, arityError(name)
	}
	numKeys, ok := parseInt(args[1])
	switch {
	case !ok:
		return nil, keyUse{}, errNotInteger
	case numKeys < 0:
		return nil, keyUse{}, errorReply("ERR Number of keys can't be negative")
	case numKeys > int64(len(args)-2):
		return nil, keyUse{}, errorReply("ERR Number of keys can't be greater than number of args")
	}
	source := args[0]
	if name == "evalsha" {
		cached := s.find(args[0])
		if cached == nil {
			return nil, keyUse{}, errorReply("NOSCRIPT No matching script. Please use EVAL.")
		}
		source = cached.source
	}
	// A command that waits for the cluster keeps only the source: the code can be 25 times as large.
	return func(v *view) any {
		m := <-s.vms
		defer func() { s.vms <- m }()
		loaded, err := s.load(source)
		if err != nil {
			return err
		}
		return m.run(loaded.code, v, args[2:2+numKeys], args[2+numKeys:])
	}, keyUse{keys: args[2 : 2+numKeys], mayUseOthers: true, mayAcquire: true}, nil
}

// command runs a subcommand of SCRIPT.
func (s *scripts) command(subcommand string, args []string) any {
	switch {
	case subcommand == "load" && len(args) == 1:
		m := <-s.vms
		defer func() { s.vms <- m }()
		loaded, err := s.load(args[0])
		if err != nil {
			return err
		}
		return loaded.sha
	case subcommand == "exists" && len(args) > 0:
		found := make([]any, len(args))
		for i, sha := range args {
			if found[i] = int64(0); s.find(sha) != nil {
				found[i] = int64(1)
			}
		}
		return found
	case subcommand == "flush" && len(args) <= 1:
		s.mu.Lock()
		defer s.mu.Unlock()
		clear(s.bySHA)
		return replyOK
	}
	return unknownSubcommand(subcommand)
}

func (s *scripts) find(sha string) *script {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bySHA[strings.ToLower(sha)]
}

// load compiles and caches a script. A full cache drops a random one, which its client loads again
// after NOSCRIPT. The caller has taken an interpreter, to limit the compilations.
func (s *scripts) load(source string) (*script, error) {
	sum := sha1.Sum([]byte(source))
	sha := hex.EncodeToString(sum[:])
	if cached := s.find(sha); cached != nil {
		return cached, nil
	}
	code, err := compile(source)
	if err != nil {
		return nil, errorf("ERR Error compiling script: %s", strings.TrimSpace(err.Error()))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for other := range s.bySHA {
		if len(s.bySHA) < maxScripts {
			break
		}
		delete(s.bySHA, other)
	}
	s.bySHA[sha] = &script{sha, source, code}
	return s.bySHA[sha], nil
}

func compile(source string) (script *lua.FunctionProto, err error) {
	defer func() {
		if p := recover(); p != nil { // the compiler passes on panics other than its own
			err = fmt.Errorf("%v", p)
		}
	}()
	chunk, err := parse.Parse(strings.NewReader(source), "user_script")
	if err == nil {
		script, err = lua.Compile(chunk, "user_script")
	}
	if err != nil {
		return nil, err
	}
	for i, functions := 0, []*lua.FunctionProto{script}; i < len(functions); i++ {
		f := functions[i]
		if functions = append(functions, f.FunctionPrototypes...); len(functions) > maxFunctions {
			return nil, fmt.Errorf("more than %d functions: %s", maxFunctions, purpose)
		}
		// Each concatenation can double a string, and the interpreter has no memory limit.
		if slices.ContainsFunc(f.Code, func(op uint32) bool { return int(op>>26) == lua.OP_CONCAT }) {
			return nil, errors.New("concatenation (..) is not supported: " + purpose)
		}
		// The compiler leaves 15 KB of spare capacity in each function.
		f.Code, f.DbgSourcePositions, f.DbgCalls = slices.Clone(f.Code), slices.Clone(f.DbgSourcePositions), slices.Clone(f.DbgCalls)
	}
	return script, nil
}
