package holdfasttest_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"holdfast/client"
	"holdfast/client/holdfasttest"
)

// Report is the program that the example in docs/reference/client-go.md tests.
type Report struct{ locks *client.Client }

func NewReport(c *client.Client) *Report { return &Report{locks: c} }

// Write calls write for each page, under the lock of the report.
func (r *Report) Write(ctx context.Context, write func(page int)) error {
	return r.locks.Do(ctx, "reports/daily", func(ctx context.Context, _ *client.Lock) error {
		for page := 1; ctx.Err() == nil; page++ {
			write(page)
		}
		return context.Cause(ctx)
	})
}

func TestReportStopsWithItsLock(t *testing.T) {
	locks := holdfasttest.New(t) // gone when the test ends
	report := NewReport(locks.Client())

	err := report.Write(t.Context(), func(page int) {
		if page == 3 {
			locks.Expire("reports/daily") // as if page 3 had taken too long
		}
	})
	if !errors.Is(err, client.ErrNotHeld) {
		t.Errorf("the report went on without its lock: %v", err)
	}
}

// The example in docs/reference/client-go.md must match the code in this file.
func TestDocumentedExamples(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/client-go.md")
	if err != nil {
		t.Fatal(err)
	}
	code, err := os.ReadFile("report_test.go")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(page), "\nfunc Test")
	shown, _, ends := strings.Cut(rest, "```")
	if !found || !ends || !strings.Contains(string(code), shown) {
		t.Errorf("docs/reference/client-go.md shows a test that is not in report_test.go:\nfunc Test%s", shown)
	}
}
