package logging

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func numberedRecords(n int) (records []slog.Record, text string) {
	for i := range n {
		records = append(records, infoRecord(fmt.Sprint(i)))
		text += fmt.Sprintf("level=INFO msg=%d node=n1 component=audit\n", i)
	}
	return records, text
}

func TestAuditLinesShareWrites(t *testing.T) {
	var writes []string
	logs := New(writerFunc(func(p []byte) (int, error) {
		writes = append(writes, string(p))
		return len(p), nil
	}), "text", "n1")
	records, want := numberedRecords(1000)
	dropped := logs.AuditWriter(t.Context())(slices.Values(records))
	if dropped != 0 || strings.Join(writes, "") != want || len(writes) > len(want)/maxWriteBytes+2 {
		t.Errorf("%d dropped, and %d writes of %q", dropped, len(writes), writes)
	}
	for _, text := range writes {
		if !strings.HasSuffix(text, "\n") { // another process's output could get into the line
			t.Errorf("a write ends within a line: %q", text)
		}
	}
}

func TestAuditLinesWaitForTheReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		logs.SetLevel("error")
		records, want := numberedRecords(500)
		long := strings.Repeat("x", 2*maxWriteBytes)
		records, want = append(records, infoRecord(long)), want+"level=INFO msg="+long+" node=n1 component=audit\n"
		time.AfterFunc(time.Minute, func() { r.set(1000, nil) })
		if dropped := logs.AuditWriter(t.Context())(slices.Values(records)); dropped != 0 || r.String() != want {
			t.Errorf("%d dropped, and %d of %d bytes written", dropped, r.text.Len(), len(want))
		}
	})
}

func TestEveryLostAuditLineIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		records, _ := numberedRecords(50)
		r.set(1000, syscall.EPIPE)
		dropped := logs.AuditWriter(t.Context())(slices.Values(records))
		r.set(1000, nil)
		logs.root.Info("resumed")
		if dropped != 50 || !strings.Contains(r.String(), "lost=50\n") {
			t.Errorf("%d dropped, and the log has %q", dropped, r)
		}
	})
}

func TestAuditLinesBeyondTheBacklogAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, logs := newFakeReader(t)
		logs.output.writeAudit(bytes.Repeat([]byte{'x'}, maxBacklogBytes))
		records, _ := numberedRecords(50)
		dropped := logs.AuditWriter(t.Context())(slices.Values(records))
		r.set(1000, nil)
		logs.root.Info("resumed")
		if dropped != 50 || !strings.Contains(r.String(), "lost=50\n") {
			t.Errorf("%d dropped, and the log has %q", dropped, strings.TrimLeft(r.String(), "x"))
		}
	})
}
