package logging

import (
	"bytes"
	"context"
	"iter"
	"log/slog"
)

// AuditWriter returns a function for one goroutine that logs records at any level and without
// throttling, and returns how many were not written. It joins whole lines into writes that a pipe
// takes in one piece, and waits for the reader until ctx ends.
func (l *Logger) AuditWriter(ctx context.Context) func(iter.Seq[slog.Record]) (dropped int) {
	var text bytes.Buffer
	handler := l.newLogger(&text).With("component", "audit").Handler()
	return func(records iter.Seq[slog.Record]) (dropped int) {
		for r := range records {
			earlier := text.Len()
			_ = handler.Handle(ctx, r) // a buffer takes everything
			if text.Len() > maxWriteBytes {
				dropped += l.writeLines(ctx, text.Next(earlier))
			}
		}
		return dropped + l.writeLines(ctx, text.Next(text.Len()))
	}
}

func (l *Logger) writeLines(ctx context.Context, lines []byte) (dropped int) {
	if len(lines) == 0 {
		return 0
	}
	if _, err := l.output.writeAudit(lines); err != nil || l.output.flush(ctx) != nil {
		return countLines(lines)
	}
	return 0
}
