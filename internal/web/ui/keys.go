package ui

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/base/explain"
	"holdfast/internal/locks"
	"holdfast/internal/web/order"
)

// keysPage is the view model of the list of keys.
type keysPage struct {
	layout
	Filter          keysFilter
	Folders         folderList
	Columns         []columnHeader
	Rows            []keyRow
	Total           string // number of keys that match the filter
	UnfilteredTotal string // number of keys without the filter; "" if there is no filter
	Range           string // rows shown, such as "1–50"
	First           string // pagination URLs, like the next three; "" disables the link
	Prev            string
	Next            string
	Last            string
	Sizes           []navLink
	AsOf            displayTime
	UnknownOwner    *unknownOwner
	WiderSearch     *widerSearch
	FirstStep       *firstStep
}

// keysFilter holds the values of the filter form.
type keysFilter struct {
	Text       string // a key prefix, or a pattern with asterisks
	State      string
	Owner      string
	MinWaiters string
	Sort       string
	Order      string
	Size       string
	Active     bool // some filter is set
}

type navLink struct {
	Text     string
	URL      string
	Selected bool
}

// keyRow is one row of the list of keys.
type keyRow struct {
	Key          []textSegment
	URL          string
	Mode         string
	Owner        string
	Pool         string // its resources by state, if the key is a pool
	MoreHolders  string // such as "+2", or "+2 (3 of 4 slots)" for a semaphore
	Liveness     locks.Liveness
	Value        string
	Token        string
	HeldFor      string
	Lease        string
	LeasePercent *int // nil if there is no bar
	LeaseLow     bool
	Waiters      string
	OldestWait   string
}

var pageSizes = []int{50, 100, 500}

// keysQuery is the parsed query string of the keys page. Invalid values fall back to their
// defaults, because users edit URLs by hand.
type keysQuery struct {
	values url.Values
	order.Query
}

func parseKeysQuery(v url.Values, isOperator bool) *keysQuery {
	q := &keysQuery{values: url.Values{}}
	q.Column, q.Size = order.ColumnByName("key"), pageSizes[0]
	if c := order.ColumnByName(v.Get("sort")); c != nil && (isOperator || c.Name != "token") {
		q.Column = c
	}
	q.Desc = isDescByDefault(q.Column.Name)
	if way := v.Get("order"); way == "asc" || way == "desc" {
		q.Desc = way == "desc"
	}
	if n, err := strconv.Atoi(v.Get("size")); err == nil && slices.Contains(pageSizes, n) {
		q.Size = n
	}
	if n, err := strconv.Atoi(v.Get("min_waiters")); err == nil && n > 0 {
		q.MinWaiters = n
	}
	if s := v.Get("state"); s == "held" || s == "free" {
		q.State = s
	}
	if owner := v.Get("owner"); owner != "" {
		q.Owner = &owner
	}
	q.Folders = &order.Folders{After: v.Get("folders_after"), Size: foldersPerPage, Window: foldersExamined}
	q.Prefix, q.Pattern = parseSearch(v.Get("prefix"), v.Get("q"))
	if text := v.Get("before"); text == "end" {
		q.Backward = true
	} else if from := decodePosition(text); from != nil {
		q.From = from
		q.Backward = true
	} else {
		q.From = decodePosition(v.Get("after"))
	}
	for _, name := range []string{"q", "prefix", "state", "owner", "min_waiters", "sort", "order", "size"} {
		if v.Get(name) != "" {
			q.values.Set(name, v.Get(name))
		}
	}
	return q
}

// parseSearch combines a folder, in which an asterisk is an ordinary character, with the text of the
// Key field. That text replaces the folder, unless it is a pattern that the folder narrows.
func parseSearch(folder, text string) (prefix, pattern string) {
	head, tail := order.CutPattern(text)
	if strings.Trim(tail, "*") != "" {
		pattern = text
	}
	if head == "" || (pattern != "" && strings.HasPrefix(folder, head)) {
		return folder, pattern
	}
	return head, pattern
}

// urlWith returns the URL of this list with the given name-value pairs set. An empty value removes
// the parameter.
func (q *keysQuery) urlWith(pairs ...string) string {
	v := url.Values{}
	maps.Copy(v, q.values)
	for i := 0; i < len(pairs); i += 2 {
		v.Set(pairs[i], pairs[i+1])
		if pairs[i+1] == "" {
			v.Del(pairs[i])
		}
	}
	if len(v) == 0 {
		return "/ui/locks"
	}
	return "/ui/locks?" + v.Encode()
}

func (u *UI) serveKeys(w http.ResponseWriter, r *http.Request) {
	viewer, rows := u.newViewer(r), u.cfg.Node.Rows()
	q := parseKeysQuery(r.URL.Query(), viewer.isOperator)
	found := viewer.findKeys(rows, &q.Query)
	page := newKeysPage(q, found, rows.At, viewer.isOperator)
	for i := range found.Rows {
		u.addHolderDetails(&page.Rows[i], &found.Rows[i])
	}
	if found.Total == 0 {
		page.UnknownOwner = viewer.checkOwner(page.Filter.Owner)
		page.WiderSearch = q.widen(page.Filter.Text)
	}
	if page.Filter.Active {
		page.UnfilteredTotal = explain.GroupDigits(viewer.countKeys().keys)
	} else {
		page.FirstStep = u.newFirstStep(r)
	}
	page.AsOf = newDisplayTime(u.cfg.Node.WallTime(rows.At))
	page.layout = u.newLayout(r, "locks", "Keys")
	writePage(w, r, http.StatusOK, keysView(page))
}

// addHolderDetails adds what r lacks about its holder, if that can be looked up.
func (u *UI) addHolderDetails(row *keyRow, r *locks.Row) {
	if h, found := u.cfg.Node.HolderOf(r); found {
		percent := leasePercent(&h, u.cfg.Node.Now())
		row.Value, row.Liveness = h.Origin.Value, h.Liveness
		row.LeasePercent, row.LeaseLow = &percent, percent < explain.LowLeasePercent && !h.Finished && !u.missedExtensions(&h)
	}
}

func newKeysPage(q *keysQuery, found order.Page, at locks.Time, isOperator bool) keysPage {
	p := keysPage{
		Filter: keysFilter{
			Text: orDefault(q.values.Get("q"), order.QuotePattern(q.Prefix)), State: q.State, Owner: q.values.Get("owner"), MinWaiters: q.values.Get("min_waiters"),
			Sort: q.values.Get("sort"), Order: q.values.Get("order"), Size: q.values.Get("size"), Active: !q.Filter.MatchesAll(),
		},
		Columns: keyHeaders(q, isOperator), Total: explain.GroupDigits(found.Total), Range: "none", Folders: newFolderList(q),
	}
	for i := range found.Rows {
		p.Rows = append(p.Rows, newKeyRow(&found.Rows[i], at, isOperator))
	}
	for _, n := range pageSizes {
		p.Sizes = append(p.Sizes, navLink{strconv.Itoa(n), q.urlWith("size", strconv.Itoa(n)), n == q.Size})
	}
	p.setPageLinks(q, &found)
	return p
}

// setPageLinks sets the row range and the pagination URLs.
func (p *keysPage) setPageLinks(q *keysQuery, found *order.Page) {
	n := len(found.Rows)
	if n == 0 {
		if found.Total > 0 { // the position is past either end of the list
			p.First, p.Last = q.urlWith(), q.urlWith("before", "end")
		}
		return
	}
	at := func(row int) string { return encodePosition(q.Column.PositionOf(&found.Rows[row])) }
	p.Range = explain.GroupDigits(found.First+1) + "–" + explain.GroupDigits(found.First+n)
	if found.First > 0 {
		p.First, p.Prev = q.urlWith(), q.urlWith("before", at(0))
	}
	if found.HasMore() {
		p.Next, p.Last = q.urlWith("after", at(n-1)), q.urlWith("before", "end")
	}
}

// encodePosition encodes p for use in a URL.
func encodePosition(p order.Position) string {
	text, _ := json.Marshal(p) // cannot fail for numbers and strings
	return base64.RawURLEncoding.EncodeToString(text)
}

// decodePosition decodes the result of encodePosition. It returns nil for invalid input.
func decodePosition(text string) *order.Position {
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	p := new(order.Position)
	if json.Unmarshal(raw, p) != nil {
		return nil
	}
	return p
}

// keyColumns are the columns of the list of keys. Their names match order.Columns.
var keyColumns = []column{
	{name: "key", title: "Key"},
	{name: "mode", title: "Mode", hideOnNarrow: true},
	{name: "owner", title: "Holder"},
	{name: "token", title: "Token", alignRight: true, descByDefault: true, hideOnNarrow: true},
	{name: "held_for", title: "Held for", alignRight: true, descByDefault: true, hideOnNarrow: true},
	{name: "lease", title: "Lease left", alignRight: true},
	{name: "waiters", title: "Waiters", alignRight: true, descByDefault: true},
	{name: "oldest_wait", title: "Longest wait", alignRight: true, descByDefault: true, hideOnNarrow: true},
}

func isDescByDefault(name string) bool {
	return slices.ContainsFunc(keyColumns, func(c column) bool { return c.name == name && c.descByDefault })
}

func keyHeaders(q *keysQuery, isOperator bool) []columnHeader {
	var all []columnHeader
	for _, c := range keyColumns {
		h := c.buildHeader(q.Column.Name, q.Desc, func(order string) string { return q.urlWith("sort", c.name, "order", order) })
		if c.name == "token" && !isOperator {
			h.URL = ""
		}
		all = append(all, h)
	}
	return all
}

func keyURL(key string) string { return "/ui/lock?key=" + url.QueryEscape(key) }

func newKeyRow(r *locks.Row, at locks.Time, isOperator bool) keyRow {
	row := keyRow{Key: splitInvisible(r.Key), URL: keyURL(r.Key), Mode: formatMode(r.Mode, r.Slots), Waiters: explain.GroupDigits(r.Waiters)}
	if r.Holders > 0 {
		row.Owner, row.Token = r.Owner, "hidden"
		if isOperator {
			row.Token = formatToken(r.Token)
		}
		if r.Holders > 1 {
			row.MoreHolders = "+" + explain.GroupDigits(r.Holders-1)
		}
		if r.Mode == locks.ModeSemaphore {
			row.MoreHolders = strings.TrimSpace(row.MoreHolders + " (" + explain.GroupDigits(r.Used) + " of " + explain.GroupDigits(r.Slots) + " slots)")
		}
		left, held := max(r.LeaseEnds.Sub(at), 0), at.Sub(r.HeldSince)
		row.HeldFor, row.Lease = explain.RoughDuration(held), explain.RoughDuration(left)
	}
	if r.Mode == locks.ModePool {
		row.Pool = explain.Pool(int(r.Slots-r.Used-r.Disabled), int(r.Used), int(r.Disabled))
	}
	if r.Waiters > 0 {
		row.OldestWait = explain.RoughDuration(at.Sub(r.OldestWait))
	}
	return row
}

// percentOf returns part as a percentage of whole, clamped to 0 to 100.
func percentOf(part, whole time.Duration) int {
	if whole <= 0 {
		return 0
	}
	return int(min(max(part, 0), whole) * 100 / whole)
}

func formatMode(m locks.Mode, slots uint16) string {
	if m == locks.ModeSemaphore {
		return "semaphore " + strconv.Itoa(int(slots))
	}
	return m.String()
}
