package browsertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// Tab is a page of its own, with what it complained about.
type Tab struct {
	T   *testing.T
	Ctx context.Context // of chromedp
	URL string          // what paths are added to

	mu    sync.Mutex // guards what follows: events come from the browser's own goroutine
	wrong []string
}

// Open opens a tab on the server at url. A console error or a breach of the policy
// on what a page may load fails the test, whatever else it looks at. Without
// Chromium the test is skipped.
func Open(t *testing.T, url string, steps ...Step) *Tab {
	t.Helper()
	if testing.Short() {
		t.Skip("-short starts no browser")
	}
	browser, err := start()
	if err != nil {
		t.Skip(err)
	}
	b := &Tab{T: t, URL: url}
	ctx, cancel := chromedp.NewContext(browser, chromedp.WithNewBrowserContext(), chromedp.WithListener(b.listen))
	b.Ctx = ctx
	t.Cleanup(func() { cancel(); b.mustBeQuiet() })
	b.Run(append([]Step{chromedp.EmulateViewport(1280, 900)}, steps...)...)
	return b
}

func (b *Tab) listen(event any) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.complain("exception: " + e.ExceptionDetails.Text)
	case *runtime.EventConsoleAPICalled:
		if e.Type == "error" || e.Type == "warning" {
			b.complain(fmt.Sprintf("console: %v", e.Args))
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == "error" || e.Entry.Level == "warning" {
			b.complain(fmt.Sprintf("%s: %s %s", e.Entry.Source, e.Entry.Text, e.Entry.URL))
		}
	}
}

func (b *Tab) complain(what string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wrong = append(b.wrong, what)
}

// Forgive takes out complaints that the test expects.
func (b *Tab) Forgive(part string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wrong = slices.DeleteFunc(b.wrong, func(s string) bool { return strings.Contains(s, part) })
}

func (b *Tab) mustBeQuiet() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, w := range b.wrong {
		b.T.Errorf("the browser complains: %s", w)
	}
}

// Patience bounds whatever the browser is asked for.
const Patience = 20 * time.Second

// Run does steps, one after the other.
func (b *Tab) Run(steps ...Step) {
	b.T.Helper()
	if err := chromedp.Do(b.Ctx); err != nil { // the first makes the tab, and no limit may end with it
		b.T.Fatalf("open a tab: %v", err)
	}
	ctx, cancel := context.WithTimeout(b.Ctx, Patience)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		b.T.Fatalf("browser: %v", err)
	}
}

// Visit goes to a path.
func (b *Tab) Visit(path string) {
	b.T.Helper()
	b.Run(chromedp.Navigate(b.URL+path), chromedp.WaitReady(chromedp.CSS("main")))
}

// Load runs steps that lead to another page, and waits until it is there.
func (b *Tab) Load(steps ...Step) {
	b.T.Helper()
	ctx, cancel := context.WithTimeout(b.Ctx, Patience)
	defer cancel()
	if _, err := chromedp.RunResponse(ctx, steps...); err != nil {
		b.T.Fatalf("browser: %v", err)
	}
}

// Leave is Load for a page whose address is known.
func (b *Tab) Leave(to string, steps ...Step) {
	b.T.Helper()
	b.Load(steps...)
	if at := Eval[string](b, "location.pathname + location.search"); at != to {
		b.T.Fatalf("led to %s, want %s\n%s", at, to, b.Text())
	}
}

// Until waits for an expression to be true: the page looks in every frame.
func (b *Tab) Until(expression string) {
	b.T.Helper()
	ctx, cancel := context.WithTimeout(b.Ctx, Patience)
	defer cancel()
	if _, err := chromedp.Run(ctx, chromedp.Poll[chromedp.Void](expression)); err != nil {
		b.T.Fatalf("never true: %s: %v\n%s", expression, err, Eval[string](b, "document.body.innerText"))
	}
}

// Text is what the page says, without what stands around every page.
func (b *Tab) Text() string {
	b.T.Helper()
	return Eval[string](b, "document.querySelector('main').innerText")
}

// MustShow fails the test unless the page says all of that.
func (b *Tab) MustShow(parts ...string) {
	b.T.Helper()
	text := b.Text()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			b.T.Errorf("the page does not say %q:\n%s", part, text)
		}
	}
}

// Eval returns what an expression is on the page.
func Eval[T any](b *Tab, expression string) T {
	b.T.Helper()
	ctx, cancel := context.WithTimeout(b.Ctx, Patience)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression))
	if err != nil {
		b.T.Fatalf("evaluate %s: %v", expression, err)
	}
	return v
}
