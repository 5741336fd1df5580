package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"sync"

	"holdfast/internal/escape"
	"holdfast/internal/parse"
)

// app holds the state that all commands share: the environment, the output streams and the global
// flags.
type app struct {
	environ        []string
	stdout, stderr io.Writer

	conn     connFlags
	quiet    bool
	verbose  bool
	logLevel slog.LevelVar // minimum level of the client's logger

	loadCredentials func() (credentials, error)
	loadHeaders     func() (func() http.Header, error)
	addrWarningOnce sync.Once
	clientTarget    *connTarget // the target of the client that connect created
}

func newApp(environ []string, stdout, stderr io.Writer) *app {
	a := &app{environ: environ, stdout: stdout, stderr: stderr}
	a.loadCredentials = sync.OnceValues(a.readCredentials)
	a.loadHeaders = sync.OnceValues(a.readHeaders)
	a.logLevel.Set(slog.LevelDebug)
	return a
}

// getenv returns the value of an environment variable, or "" if it is unset. Holdfast treats an
// empty variable as unset.
func (a *app) getenv(name string) string {
	value, _ := a.lookupEnv(name)
	return value
}

// lookupEnv is getenv, but also reports whether the variable is set.
func (a *app) lookupEnv(name string) (string, bool) {
	for _, entry := range a.environ {
		if key, value, _ := strings.Cut(entry, "="); isVariable(key, name) {
			return value, true
		}
	}
	return "", false
}

// isVariable reports whether the key of an environment entry stands for the variable name.
func isVariable(key, name string) bool {
	if runtime.GOOS == "windows" {
		return strings.EqualFold(parse.Trim(key), name)
	}
	return parse.Trim(key) == name
}

// trimmedEnv is getenv without the surrounding spaces and line endings that env files can add.
func (a *app) trimmedEnv(name string) string { return parse.Trim(a.getenv(name)) }

// warn prints a warning to stderr, unless -q is set.
func (a *app) warn(format string, args ...any) {
	if !a.quiet {
		a.printStderr("holdfast: "+format+"\n", args...)
	}
}

// printStderr writes to stderr. It escapes control characters, so that text from servers or other
// clients cannot control the terminal.
func (a *app) printStderr(format string, args ...any) {
	_, _ = a.stderr.Write(escapeUnprintable(fmt.Appendf(nil, format, args...))) // a failed write to stderr cannot be reported
}

// logger returns the logger for package client. It is silent without -v, because the commands
// report errors themselves.
func (a *app) logger() *slog.Logger {
	if !a.verbose {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(escape.Writer{To: a.stderr}, &slog.HandlerOptions{Level: &a.logLevel}))
}

// reportError prints err and returns its exit code.
func (a *app) reportError(err error) int {
	if err == nil {
		return exitOK
	}
	code := exitFailure
	var coded *exitError
	if errors.As(err, &coded) {
		code = coded.code
		// With -q, a lock that is taken is not reported, so that a frequent cron job can exit
		// silently.
		if coded.err == nil || (coded.taken && a.quiet) {
			return code
		}
	}
	a.printStderr("holdfast: %s\n", a.describeError(err))
	return code
}
