package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"

	"holdfast/cmd/holdfast/internal/session"
	"holdfast/internal/parse"
)

// app is what the commands share: the surroundings of one invocation and the
// flags that all commands know.
type app struct {
	environ        []string
	stdout, stderr io.Writer

	conn    connFlags
	quiet   bool
	verbose bool
	level   slog.LevelVar // of logger

	credentials       func() (session.Config, error)
	warnedOfAddresses sync.Once
	connected         *target // of the client that connect made
}

func newApp(environ []string, stdout, stderr io.Writer) *app {
	a := &app{environ: environ, stdout: stdout, stderr: stderr}
	a.credentials = sync.OnceValues(a.readCredentials)
	a.level.Set(slog.LevelDebug)
	return a
}

// getenv returns "" for a variable that is unset; empty means unset everywhere
// in Holdfast.
func (a *app) getenv(name string) string {
	for _, entry := range a.environ {
		if key, value, _ := strings.Cut(entry, "="); parse.Trim(key) == name {
			return value
		}
	}
	return ""
}

// setting is getenv without the blanks and line endings that env files add.
func (a *app) setting(name string) string { return parse.Trim(a.getenv(name)) }

// warn tells the user something that does not end the command.
func (a *app) warn(format string, args ...any) {
	if !a.quiet {
		a.say("holdfast: "+format+"\n", args...)
	}
}

// say writes to standard error. What servers and other clients put into a text
// can't steer the terminal.
func (a *app) say(format string, args ...any) {
	_, _ = a.stderr.Write(printable(fmt.Appendf(nil, format, args...))) // there is nowhere else to tell it
}

// logger is for package client. What matters is reported by the commands
// themselves, so it is silent unless -v is given.
func (a *app) logger() *slog.Logger {
	if !a.verbose {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(a.stderr, &slog.HandlerOptions{Level: &a.level}))
}

// exit reports err and returns the exit code that it stands for.
func (a *app) exit(err error) int {
	if err == nil {
		return exitOK
	}
	code := exitFailure
	var coded *exitError
	if errors.As(err, &coded) {
		code = coded.code
		// That a lock is taken is no error: a job that starts often must be
		// able to end without a word.
		if coded.err == nil || code == exitNotAcquired && a.quiet {
			return code
		}
	}
	a.say("holdfast: %v\n", err)
	return code
}
