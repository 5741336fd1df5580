package locks

import (
	"fmt"
	"testing"
)

// Among 100,000 origins, two are likely to share a hash. Neither may get the other's identity.
func TestOriginsWithEqualHashesStayApart(t *testing.T) {
	p, byHash := newOriginPool(1), map[uint32]*Origin{}
	var first, second *Origin
	for i := 0; first == nil; i++ {
		second = &Origin{Owner: "job", Identity: fmt.Sprint("team-", i)}
		hash := p.hash(second)
		first, byHash[hash] = byHash[hash], second
	}
	firstID, secondID := p.intern(first), p.intern(second)
	if *p.at(firstID) != *first || *p.at(secondID) != *second {
		t.Fatalf("got %+v and %+v, want %+v and %+v", p.at(firstID), p.at(secondID), first, second)
	}
	if id := p.intern(second); id != secondID {
		t.Errorf("the second origin has the IDs %d and %d", secondID, id)
	}
	p.release(firstID)
	if id := p.intern(second); id != secondID {
		t.Errorf("without the first origin, the second has the IDs %d and %d", secondID, id)
	}
}
