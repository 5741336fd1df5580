package examples

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"holdfast/internal/web/browsertest"
)

// One tab holds the edit lock, and a second one waits in the queue until the first is closed.
func TestBrowser(t *testing.T) {
	t.Parallel()
	pages := httptest.NewServer(http.FileServer(http.Dir("browser")))
	t.Cleanup(pages.Close)
	_, addr := startNode(t, "HOLDFAST_TRUSTED_ORIGINS="+pages.URL)

	first := openPage(t, pages.URL, addr)
	awaitState(first, "you are editing")
	second := openPage(t, pages.URL, addr)
	awaitState(second, "somebody else is editing; you are number 1 in line")
	if err := chromedp.Cancel(first.Ctx); err != nil {
		t.Fatal(err)
	}
	awaitState(second, "you are editing")
}

// openPage opens the example page in a new tab, connected to the node at addr.
func openPage(t *testing.T, pages, addr string) *browsertest.Tab {
	t.Helper()
	tab := browsertest.Open(t, pages, chromedp.Navigate(fmt.Sprintf("%s/?server=ws://%s", pages, addr)))
	t.Cleanup(func() { tab.IgnoreErrors("/favicon.ico") })
	return tab
}

func awaitState(tab *browsertest.Tab, state string) {
	tab.T.Helper()
	tab.WaitUntil(fmt.Sprintf("document.querySelector('#state').textContent === %q", state))
}
