package web

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/node"
	"holdfast/internal/web/order"
)

// listedNode is a server whose keys a test adds and removes.
type listedNode struct {
	*Server
	session *node.Session
	replies chan locks.Reply
	tokens  map[string]locks.Token
}

func newListedNode(t *testing.T, keys int) *listedNode {
	n := &listedNode{Server: newServer(t, Config{}, nil), replies: make(chan locks.Reply, 1), tokens: map[string]locks.Token{}}
	n.session = n.node.Open(locks.Origin{Owner: "o"}, replyChan(n.replies))
	t.Cleanup(n.session.Close)
	for i := range keys {
		n.add(listedKey(i * 7 % keys))
	}
	return n
}

func listedKey(i int) string { return fmt.Sprintf("key/%04d", i) }

func (n *listedNode) add(key string) {
	n.session.Do([]locks.Command{{Op: locks.OpAcquire, Key: []byte(key), Lease: time.Hour}})
	n.tokens[key] = (<-n.replies).Token
}

func (n *listedNode) remove(key string) {
	n.session.Do([]locks.Command{{Op: locks.OpRelease, Key: []byte(key), Token: n.tokens[key]}})
	<-n.replies
}

// listing reads pages of ten keys, and counts the rows that the server looks at.
type listing struct {
	n        *listedNode
	query    order.Query
	identity string
	maxBytes int64
	id       uint64
	hidden   string
	keys     []string
	visits   int
	done     bool
}

func (n *listedNode) newListing() *listing {
	l := &listing{n: n, maxBytes: 1 << 20, query: order.Query{Column: &order.Columns[0], Size: 10}}
	l.query.Visible = func(key []byte) bool {
		l.visits++
		return string(key) != l.hidden
	}
	return l
}

func (l *listing) read(pages int) *listing {
	for ; pages > 0 && !l.done; pages-- {
		page, end, id := l.n.listIndex.page(&l.query, l.n.node.Rows(), l.identity, l.id, l.maxBytes)
		for _, row := range page.Rows {
			l.keys = append(l.keys, row.Key)
		}
		l.query.From, l.id, l.done = &end, id, !page.HasMore()
	}
	return l
}

func (l *listing) finish() *listing { return l.read(1 << 20) }

func listedKeys(n int, except ...string) (keys []string) {
	for i := range n {
		keys = append(keys, listedKey(i))
	}
	return slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(except, key) })
}

func TestLongListingTakesFewPasses(t *testing.T) {
	const keys = 2000
	n := newListedNode(t, keys)
	for range 2 { // the last page frees the index
		l := n.newListing().finish()
		if !slices.Equal(l.keys, listedKeys(keys)) || l.visits > (pagesBeforeIndex+3)*keys {
			t.Errorf("%d keys in %d passes", len(l.keys), l.visits/keys)
		}
	}
}

func TestShortListingGetsNoIndex(t *testing.T) {
	if l := newListedNode(t, 2000).newListing().read(pagesBeforeIndex); l.id != 0 {
		t.Error("after few pages")
	}
	if l := newListedNode(t, 150).newListing().read(pagesBeforeIndex + 2); l.id != 0 {
		t.Error("with few pages left")
	}
}

func TestIndexedPagesHaveCurrentRows(t *testing.T) {
	n := newListedNode(t, 300)
	l := n.newListing().read(10)
	gone := listedKeys(300)[150:175]
	for _, key := range gone {
		n.remove(key)
	}
	l.hidden = listedKey(200)
	if want := listedKeys(300, append(gone, l.hidden)...); !slices.Equal(l.finish().keys, want) {
		t.Errorf("got %v", l.keys)
	}
}

// An index lacks newer keys, and counts keys that only its caller may see.
func TestIndexServesOnlyItsListing(t *testing.T) {
	n := newListedNode(t, 300)
	first := n.newListing().read(10)
	n.add(listedKey(300))
	if l := n.newListing().finish(); !slices.Equal(l.keys, listedKeys(301)) {
		t.Errorf("a later listing got %d keys", len(l.keys))
	}
	other := n.newListing()
	other.identity, other.id = "other", first.id
	other.query.From = first.query.From
	if !slices.Contains(other.finish().keys, listedKey(300)) {
		t.Error("another caller was served from the index")
	}
	first.visits = 0
	first.finish()
	if first.visits != 200 {
		t.Errorf("the first listing lost its index: %d visits", first.visits)
	}
}

func TestListingWithoutRoomForAnIndex(t *testing.T) {
	for _, longKeys := range []bool{false, true} { // the size is known beforehand, or found during the pass
		n, want := newListedNode(t, 300), listedKeys(300)
		l := n.newListing()
		l.maxBytes = 1000
		if longKeys {
			l.maxBytes = 20_000
			for i := range 20 {
				want = append(want, fmt.Sprintf("long/%01000d", i))
				n.add(want[len(want)-1])
			}
		}
		l.read(10)
		if n.listIndex.index != nil || !slices.Equal(l.finish().keys, want) {
			t.Errorf("long keys %t: %d keys, index %t", longKeys, len(l.keys), n.listIndex.index != nil)
		}
	}
}

func TestUnusedIndexIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		advanceToTokenClock()
		n := newListedNode(t, 300)
		l := n.newListing().read(10)
		for range 2 {
			time.Sleep(indexIdleTimeout - time.Second)
			l.visits = 0
			l.read(1)
			if l.visits != 10 {
				t.Errorf("%d visits for a page", l.visits)
			}
		}
		time.Sleep(indexIdleTimeout + time.Second)
		if n.listIndex.use(l.id, "") != nil || !slices.Equal(l.finish().keys, listedKeys(300)) {
			t.Errorf("%d keys, or the index was kept", len(l.keys))
		}
	})
}

// Pages of one key reach the index, and have the order of a single page.
func TestIndexedOrderOverHTTP(t *testing.T) {
	const keys = 30
	n := newListedNode(t, keys)
	list := func(query string) (got []string, indexed bool) {
		for next := query; next != ""; {
			rec := httptest.NewRecorder()
			n.Handler().ServeHTTP(rec, httptest.NewRequest("GET", "http://localhost/v1/locks?"+next, nil))
			var page struct {
				Items      []struct{ Key string }
				Total      int
				NextCursor *string `json:"next_cursor"`
			}
			if err := json.Unmarshal(rec.Body.Bytes(), &page); err != nil || rec.Code != 200 || page.Total != keys {
				t.Fatalf("%s: %d %s", next, rec.Code, rec.Body)
			}
			for _, item := range page.Items {
				got = append(got, item.Key)
			}
			indexed = indexed || n.listIndex.index != nil
			next = ""
			if page.NextCursor != nil {
				next = query + "&cursor=" + *page.NextCursor
			}
		}
		return got, indexed
	}
	for _, column := range columnNames() {
		for _, way := range []string{"asc", "desc"} {
			query := "sort=" + column + "&order=" + way
			want, _ := list(query)
			if got, indexed := list(query + "&limit=1"); len(want) != keys || !slices.Equal(got, want) || !indexed {
				t.Errorf("%s: indexed %t, got %v, want %v", query, indexed, got, want)
			}
		}
	}
}
