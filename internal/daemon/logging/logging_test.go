package logging

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/test/harness"
)

func TestRepeatedLinesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := New(&out, "text", "n1").root
		for i := range 100 {
			log.With("component", "web").Warn("authentication failed", "try", i)
		}
		log.Warn("something else")
		if got := strings.Count(out.String(), "authentication failed"); got != linesPerWindow {
			t.Errorf("%d lines, want %d", got, linesPerWindow)
		}
		if !strings.Contains(out.String(), "something else") {
			t.Error("another line was held back too")
		}

		out.Reset()
		time.Sleep(throttleWindow)
		log.Warn("authentication failed")
		if want := fmt.Sprintf("skipped=%d", 100-linesPerWindow); !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %s", out.String(), want)
		}
		out.Reset()
		log.Warn("authentication failed")
		if strings.Contains(out.String(), "skipped") {
			t.Errorf("told twice: %q", out.String())
		}
	})
}

// Every role change is logged, however often it happens.
func TestChangesOfRoleAreNotLimited(t *testing.T) {
	var out bytes.Buffer
	log := New(&out, "text", "n1").root
	for range 100 {
		log.Info("role changed", "event", "role", "role", "standby")
	}
	if got := strings.Count(out.String(), "role changed"); got != 100 {
		t.Errorf("%d lines, want 100", got)
	}
}

func TestDebugIsNotLimited(t *testing.T) {
	var out bytes.Buffer
	logs := New(&out, "json", "n1")
	log := logs.root
	log.Debug("granted")
	logs.SetLevel("debug")
	for range 100 {
		log.Debug("granted")
	}
	if got := strings.Count(out.String(), "granted"); got != 100 {
		t.Errorf("%d lines, want 100", got)
	}
}

// A record is always one line, even if a key contains newlines or escape sequences.
func TestControlCharactersAreEscaped(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		var out bytes.Buffer
		New(&out, format, "n1").root.Info("expired", "key", "job\r\nlevel=ERROR msg=forged\x1b[2J")
		if strings.Count(out.String(), "\n") != 1 || strings.ContainsAny(out.String(), "\r\x1b") {
			t.Errorf("%s: %q", format, out.String())
		}
	}
}

// Every line has the node's role and epoch. A record's own attributes take precedence.
func TestLinesHaveRoleAndEpoch(t *testing.T) {
	var out bytes.Buffer
	logs := New(&out, "text", "n1")
	log := logs.root
	logs.ReportRole(func() (node.Role, locks.Token) { return node.Standby, 7 })
	log.With("component", "web").Warn("authentication failed", "remote", "10.0.0.9:1")
	log.Info("role changed", "event", "role", "role", "active", "epoch", 15)
	for _, want := range []string{
		`msg="authentication failed" node=n1 component=web remote=10.0.0.9:1 role=standby epoch=7` + "\n",
		`msg="role changed" node=n1 event=role role=active epoch=15` + "\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}

func TestTextLineFormat(t *testing.T) {
	var out bytes.Buffer
	log := New(&out, "text", "n1").root.With("component", "web")
	r := slog.NewRecord(time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC), slog.LevelInfo, "request refused", 0)
	r.AddAttrs(slog.String("event", "limit"))
	if err := log.Handler().Handle(context.Background(), r); err != nil {
		t.Fatal(err)
	}
	const want = `time=2026-05-04T03:02:01.000Z level=INFO msg="request refused" node=n1 component=web event=limit` + "\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

// A stalled log reader does not block logging, and later gets the number of dropped lines.
func TestStalledReaderDoesNotBlock(t *testing.T) {
	harness.NeedLinux(t, "log writes that never block")
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	logs := New(w, "text", "n1")
	logs.SetLevel("debug")
	log := logs.root
	const lines = 2000 // more output than a pipe can buffer
	for i := range lines {
		log.Debug("granted", "key", i, "padding", strings.Repeat("x", 100))
	}
	taken := make([]byte, 1<<20)
	n, err := r.Read(taken)
	if err != nil {
		t.Fatal(err)
	}
	out := strings.Count(string(taken[:n]), "\n")
	log.Info("stopping")
	if n, err = r.Read(taken); err != nil {
		t.Fatal(err)
	}
	rest := string(taken[:n])
	if want := fmt.Sprintf("lost=%d\n", lines-out); out == 0 || !strings.Contains(rest, want) || !strings.Contains(rest, "msg=stopping") {
		t.Errorf("%d lines came out, then %q; want %s", out, rest, want)
	}
}

func TestUnprintableCharactersAreEscaped(t *testing.T) {
	for _, char := range []string{"\n", "\t", "\x1b", "\x7f", "\u0085", "\u009b", "\u061c", "\u200f", "\u202e", "\u2066", "\U000e0041"} {
		for _, format := range []string{"text", "json"} {
			var out bytes.Buffer
			text := "größe" + char
			New(&out, format, "n1").Component("web").With("owner", text).Warn(text, "key", text, "err", errors.New(text), "keys", []string{text})
			line := strings.TrimSuffix(out.String(), "\n")
			if strings.Contains(line, char) || strings.Count(line, "größe") != 5 {
				t.Errorf("%s: %q", format, line)
			}
			var fields struct{ Key string }
			if format == "json" && (json.Unmarshal(out.Bytes(), &fields) != nil || fields.Key != text) {
				t.Errorf("%q does not decode to %q", line, text)
			}
		}
	}
}

func TestDebugLinesKeepAttributesAndGroups(t *testing.T) {
	var out bytes.Buffer
	logs := New(&out, "text", "n1")
	logs.SetLevel("debug")
	logs.Component("web").WithGroup("lock").Debug("granted", "key", "k")
	if want := "level=DEBUG msg=granted node=n1 component=web lock.key=k\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
