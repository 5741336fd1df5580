package browsertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/harness"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// Tab is an isolated browser tab that collects console errors.
type Tab struct {
	T   *testing.T
	Ctx context.Context // the tab's chromedp context
	URL string          // base URL for Visit

	mu            sync.Mutex // guards consoleErrors, which chromedp's goroutine appends to
	consoleErrors []string
}

// Open opens a tab for the server at url. Any console error or Content-Security-Policy violation
// fails the test. The test is skipped with -short or if Chromium cannot start.
func Open(t *testing.T, url string, steps ...Step) *Tab {
	t.Helper()
	harness.Need(t, "chromium")
	browser, err := startBrowser()
	if err != nil {
		t.Skip(err)
	}
	tab := &Tab{T: t, URL: url}
	ctx, cancel := chromedp.NewContext(browser, chromedp.WithNewBrowserContext(), chromedp.WithListener(tab.onEvent))
	tab.Ctx = ctx
	t.Cleanup(func() { cancel(); tab.checkNoErrors() })
	tab.Run(append([]Step{chromedp.EmulateViewport(1280, 900)}, steps...)...)
	return tab
}

func (tab *Tab) onEvent(event any) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		tab.recordError("exception: " + e.ExceptionDetails.Text)
	case *runtime.EventConsoleAPICalled:
		if e.Type == "error" || e.Type == "warning" {
			tab.recordError(fmt.Sprintf("console: %v", e.Args))
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == "error" || e.Entry.Level == "warning" {
			tab.recordError(fmt.Sprintf("%s: %s %s", e.Entry.Source, e.Entry.Text, e.Entry.URL))
		}
	}
}

func (tab *Tab) recordError(what string) {
	tab.mu.Lock()
	defer tab.mu.Unlock()
	tab.consoleErrors = append(tab.consoleErrors, what)
}

// IgnoreErrors discards the console errors so far that contain part.
func (tab *Tab) IgnoreErrors(part string) {
	tab.mu.Lock()
	defer tab.mu.Unlock()
	tab.consoleErrors = slices.DeleteFunc(tab.consoleErrors, func(s string) bool { return strings.Contains(s, part) })
}

func (tab *Tab) checkNoErrors() {
	tab.mu.Lock()
	defer tab.mu.Unlock()
	for _, w := range tab.consoleErrors {
		tab.T.Errorf("the browser complains: %s", w)
	}
}

// Timeout limits each browser operation.
const Timeout = 20 * time.Second

// Run runs steps in order.
func (tab *Tab) Run(steps ...Step) {
	tab.T.Helper()
	if err := chromedp.Do(tab.Ctx); err != nil { // the first call creates the tab, which a timeout context would close
		tab.T.Fatalf("open a tab: %v", err)
	}
	ctx, cancel := context.WithTimeout(tab.Ctx, Timeout)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		tab.T.Fatalf("browser: %v", err)
	}
}

// Visit navigates to path and waits for the main element.
func (tab *Tab) Visit(path string) {
	tab.T.Helper()
	tab.Run(chromedp.Navigate(tab.URL+path), chromedp.WaitReady(chromedp.CSS("main")))
}

// Load runs steps that cause a navigation, and waits for the new page.
func (tab *Tab) Load(steps ...Step) {
	tab.T.Helper()
	ctx, cancel := context.WithTimeout(tab.Ctx, Timeout)
	defer cancel()
	if _, err := chromedp.RunResponse(ctx, steps...); err != nil {
		tab.T.Fatalf("browser: %v", err)
	}
}

// LoadExpecting is like Load, but also checks the new page's path and query.
func (tab *Tab) LoadExpecting(to string, steps ...Step) {
	tab.T.Helper()
	tab.Load(steps...)
	if at := Eval[string](tab, "location.pathname + location.search"); at != to {
		tab.T.Fatalf("led to %s, want %s\n%s", at, to, tab.Text())
	}
}

// WaitUntil waits for a JavaScript expression to become true, polling on every animation frame.
func (tab *Tab) WaitUntil(expression string) {
	tab.T.Helper()
	ctx, cancel := context.WithTimeout(tab.Ctx, Timeout)
	defer cancel()
	if _, err := chromedp.Run(ctx, chromedp.Poll[chromedp.Void](expression)); err != nil {
		tab.T.Fatalf("never true: %s: %v\n%s", expression, err, Eval[string](tab, "document.body.innerText"))
	}
}

// Text returns the visible text of the page's main element.
func (tab *Tab) Text() string {
	tab.T.Helper()
	return Eval[string](tab, "document.querySelector('main').innerText")
}

// MustShow fails the test unless the page's text contains every one of parts.
func (tab *Tab) MustShow(parts ...string) {
	tab.T.Helper()
	text := tab.Text()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			tab.T.Errorf("the page does not say %q:\n%s", part, text)
		}
	}
}

// Eval evaluates a JavaScript expression in the page and returns its value.
func Eval[T any](b *Tab, expression string) T {
	b.T.Helper()
	ctx, cancel := context.WithTimeout(b.Ctx, Timeout)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression))
	if err != nil {
		b.T.Fatalf("evaluate %s: %v", expression, err)
	}
	return v
}
