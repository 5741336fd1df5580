package ui

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/web/order"
)

// Invalid query parameters fall back to their defaults.
func TestKeysQueryIgnoresInvalidValues(t *testing.T) {
	v, _ := url.ParseQuery("sort=nothing&order=up&size=7&min_waiters=-1&state=gone&after=%20&before=x")
	q := parseKeysQuery(v, true)
	if q.Column.Name != "key" || q.Desc || q.Size != 50 || q.From != nil || q.Backward || !q.Filter.MatchesAll() {
		t.Errorf("got %+v", q)
	}
	if q := parseKeysQuery(url.Values{"sort": {"token"}}, false); q.Column.Name != "key" {
		t.Error("who may not see tokens can sort by them")
	}
}

func TestKeysFilter(t *testing.T) {
	row := &locks.Row{Key: "deploy/web", Owner: "ci", Holders: 1, Waiters: 2, Mode: locks.ModeExclusive}
	walk := func(_ bool, visit func(*locks.KeySummary)) { visit(row.Summary()) }
	for filter, want := range map[string]bool{
		"": true, "q=deploy": true, "q=deploy*": true, "q=web": false, "q=*web": true, "q=*oy/w*": true, "q=*x*": false,
		"state=held": true, "state=free": false, "owner=ci": true, "owner=c": false, "min_waiters=2": true, "min_waiters=3": false,
		"q=deploy/*we*": true, "q=d*/*b": true, "q=dep**web": true, "q=*p*w*": true, "q=deploy/*dep*": false, "q=web*deploy": false, "q=d*w*y": false,
		"prefix=deploy/&q=*dep*": true, "prefix=deploy/&q=d*web": true, "prefix=deploy/x&q=d*web": false, "prefix=other/&q=deploy": true,
		"prefix=deploy/x&q=deploy": true, "prefix=d*": false,
		"q=deploy&owner=ci&state=held&min_waiters=1": true,
	} {
		v, _ := url.ParseQuery(filter)
		if q := parseKeysQuery(v, true); q.Run(walk).Total == 1 != want {
			t.Errorf("%s: %v", filter, !want)
		}
	}
}

// Non-operators see no fencing tokens, because a token is enough to release a lock.
func TestTokensAreHidden(t *testing.T) {
	q := parseKeysQuery(url.Values{}, false)
	found := order.Page{Rows: []locks.Row{{Key: "k", Owner: "o", Token: 4711, Holders: 1, Mode: locks.ModeExclusive}}, Total: 1}
	p := newKeysPage(q, found, 0, false)
	if p.Rows[0].Token != "hidden" {
		t.Errorf("the token is shown as %q", p.Rows[0].Token)
	}
	v := locks.KeyView{Key: "k", Mode: locks.ModeExclusive, HoldersTotal: 1, Holders: []locks.HolderView{{Token: 4711}}}
	if h := newKeyPage(&v, 0, false, false).Holders[0]; h.Token != "hidden" || h.ForceURL != "" {
		t.Errorf("the key's page shows %+v", h)
	}
}

// Each page of keys shows its row range and links to the first, previous, next and last pages.
func TestKeysPagination(t *testing.T) {
	rows := make([]*locks.Row, 120)
	for i := range rows {
		rows[i] = &locks.Row{Key: fmt.Sprintf("key/%d", i*7%120), Mode: locks.ModeExclusive, Holders: 1, Waiters: uint32(i % 3)}
	}
	walk := func(_ bool, visit func(*locks.KeySummary)) {
		for _, r := range rows {
			visit(r.Summary())
		}
	}
	at := func(address string) keysPage {
		u, err := url.Parse(address)
		if err != nil {
			t.Fatal(err)
		}
		q := parseKeysQuery(u.Query(), true)
		return newKeysPage(q, q.Run(walk), 0, true)
	}
	first := at("/ui/locks?sort=waiters&state=held")
	total := first.Total
	if first.Range != "1–50" || first.First != "" || first.Prev != "" || first.Next == "" {
		t.Errorf("first: %+v", first)
	}
	second := at(first.Next)
	if second.Range != "51–100" || at(second.Prev).Range != "1–50" || at(second.First).Range != "1–50" || second.Total != total {
		t.Errorf("second: %s of %s, before it %s", second.Range, second.Total, at(second.Prev).Range)
	}
	last := at(second.Last)
	if !strings.HasSuffix(last.Range, "–"+total) || last.Next != "" || last.Last != "" {
		t.Errorf("last: %s of %s, then %q", last.Range, last.Total, last.Next)
	}
}

func TestCertificateDetails(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for want, c := range map[string]*Certificate{
		"[{Certificate none: TLS is off}]": nil,
		"[{Certificate CN=n1} {Issued by CN=ca} {Valid until 2026-03-03 12:00:00 UTC, for another 2 days}]": {"CN=n1", "CN=ca", now.AddDate(0, 0, 2), ""},
		"[{Certificate n1} {Issued by itself} {Valid expired on 2026-02-28 12:00:00 UTC}]":                  {"n1", "n1", now.AddDate(0, 0, -1), ""},
	} {
		var tell func() Certificate
		if c != nil {
			tell = func() Certificate { return *c }
		}
		if got := fmt.Sprint(certificateDetails(tell, now)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
