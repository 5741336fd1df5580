package ui_test

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"
)

// jsCopy defines copy(element), which returns the text that copying the element gives.
const jsCopy = `window.copy = (element) => {
	getSelection().selectAllChildren(element);
	const event = new ClipboardEvent("copy", { clipboardData: new DataTransfer(), bubbles: true, cancelable: true });
	return element.dispatchEvent(event) ? getSelection().toString() : event.clipboardData.getData("text/plain");
}, true`

// Keys that differ only in what cannot be seen look different. Each is copied as it is, and the
// browser's search finds it.
func TestKeysAreDistinctAndUnaltered(t *testing.T) {
	t.Parallel()
	findable := []string{"deploy/production", "https://a.io/v1/4711", "a b", "a  b", "a   b", " a b", "a b ", "a b  "}
	keys := append([]string{" ", "a\u00a0b", "a b\u200b", "\u202eb a", "a\u2800b", "a\u2028b"}, findable...)
	s := newFixture(t, nil)
	for _, key := range keys {
		s.hold(key, time.Hour)
	}
	b := openTab(t, s)
	b.Visit("/ui/locks")
	b.WaitUntil(jsPageReady)
	evalJS[bool](b, jsCopy)
	looks := map[string]string{}
	for _, key := range keys {
		name := fmt.Sprintf("document.querySelector(%q)", `tbody a[href$="=`+url.QueryEscape(key)+`"]`)
		if copied := evalJS[string](b, "copy("+name+")"); copied != key {
			t.Errorf("%q is copied as %q", key, copied)
		}
		look := strings.Join(strings.Fields(evalJS[string](b, name+".innerText")), " ")
		if other, taken := looks[look]; taken {
			t.Errorf("%q and %q both look like %q", key, other, look)
		}
		looks[look] = key
	}
	for _, key := range findable {
		if !evalJS[bool](b, fmt.Sprintf("getSelection().removeAllRanges(), find(%q)", key)) {
			t.Errorf("the browser does not find %q", key)
		}
	}
	b.saveScreenshot("similar-keys")
}

func TestSearchWithoutAMatchOffersAWiderOne(t *testing.T) {
	t.Parallel()
	s := newFixture(t, nil)
	for _, key := range []string{"deploy/production", "x/a*b", "x/axb"} {
		s.hold(key, time.Hour)
	}
	offer := regexp.MustCompile(`id="wider-search"><a href="([^"]*)"`)
	for path, want := range map[string]string{
		"/ui/locks?q=production": "deploy/production", "/ui/locks?q=+deploy/production%C2%A0": "deploy/production", "/ui/locks?q=*production+": "deploy/production",
		"/ui/locks?prefix=production": "deploy/production", "/ui/lock?key=production": "deploy/production",
		"/ui/history?prefix=production": "deploy/production",
		"/ui/locks?q=a*b":               "x/a*b x/axb", "/ui/lock?key=a*b": "x/a*b",
		"/ui/locks?q=deploy": "no offer", "/ui/locks?q=*staging": "no offer", "/ui/locks?owner=nobody": "no offer", "/ui/lock?key=x/axb": "no offer",
	} {
		got := "no offer"
		_, body := doRequest(t, s, "GET", path, nil)
		if match := offer.FindStringSubmatch(body); match != nil {
			keys, _ := s.browse(t, html.UnescapeString(match[1]))
			got = strings.Join(keys, " ")
		}
		if got != want {
			t.Errorf("%s leads to %q, want %q", path, got, want)
		}
	}
}
