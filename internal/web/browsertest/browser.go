// Package browsertest drives headless Chromium for tests of the dashboard.
package browsertest

import (
	"context"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/chromedp/chromedp"
)

// browser is the Chromium process that all tests share.
type browser struct {
	ctx  context.Context // nil if the browser is not running
	stop func()
}

var (
	mu            sync.Mutex // guards sharedBrowser
	sharedBrowser browser
)

// startBrowser starts Chromium if it is not running, and returns the context in which to open tabs.
func startBrowser() (context.Context, error) {
	mu.Lock()
	defer mu.Unlock()
	if sharedBrowser.ctx != nil {
		return sharedBrowser.ctx, nil
	}
	path, err := exec.LookPath("chromium")
	if err != nil {
		return nil, err
	}
	// No sandbox: the tests may run as root, and load only their own pages.
	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]),
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.Flag("disable-component-update", true),
		chromedp.Flag("hide-scrollbars", true), chromedp.Flag("no-proxy-server", true), chromedp.WSURLReadTimeout(60*time.Second))
	allocator, end := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, cancel := chromedp.NewContext(allocator)
	stop := func() {
		chromedp.Cancel(ctx) // waits for the process to exit
		cancel()
		end()
	}
	if err := chromedp.Do(ctx); err != nil {
		stop()
		return nil, err
	}
	sharedBrowser = browser{ctx, stop}
	return ctx, nil
}

// Runner runs a package's tests, as *testing.M does.
type Runner interface{ Run() int }

// StopAfter returns a Runner that runs m and then shuts down the browser, if a test has started it.
func StopAfter(m Runner) Runner { return stopAfter{m} }

type stopAfter struct{ m Runner }

func (s stopAfter) Run() int {
	code := s.m.Run()
	mu.Lock()
	defer mu.Unlock()
	if sharedBrowser.stop != nil {
		sharedBrowser.stop()
	}
	return code
}
