package e2e

import (
	"context"
	"flag"
	"net"
	"slices"
	"sort"
	"sync"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/native"
	"holdfast/internal/node"
	"holdfast/internal/test/harness"
	"holdfast/wire"
)

var stressDuration = flag.Duration("stress", 20*time.Second, "how long TestSixtyFourClientsOnEightKeys runs")

// startInProcessNode starts a node in this process, so that the race detector covers the server
// too. It returns the native address.
func startInProcessNode(t *testing.T) string {
	t.Helper()
	n, err := node.New(node.Config{Name: "n1", Table: locks.DefaultConfig()})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { n.Run(ctx) })
	srv := native.New(native.DefaultConfig(n))
	wg.Go(func() { srv.Serve(ctx, l) })
	t.Cleanup(func() { stop(); wg.Wait() })
	return l.Addr().String()
}

// grantRecord is one granted acquire, as its client observed it.
type grantRecord struct {
	keyIndex int
	sentAt   time.Time // before the acquire was sent
	queuedAt time.Time // when the following ping was answered, which proves that the server had read the acquire
	token    uint64
}

// Under contention a key never has two holders, tokens are unique and rise with each grant, and
// grants are FIFO: an acquire that the server read before another was sent is granted first.
func TestSixtyFourClientsOnEightKeys(t *testing.T) {
	t.Parallel()
	harness.Slow(t)
	const clients, keys = 64, 8
	addr := startInProcessNode(t)
	names := [keys]string{"a", "b", "c", "d", "e", "f", "g", "h"}
	var mu sync.Mutex
	var holder [keys]int       // client index + 1; 0 = free
	var last [keys]uint64      // latest token of each key
	var grants [][]grantRecord // by client
	end := time.Now().Add(*stressDuration)

	client := func(clientID int) []grantRecord {
		c := harness.Dial(t, addr, "")
		defer c.Net.Close()
		var clientGrants []grantRecord
		for i := clientID; len(clientGrants) == 0 || time.Now().Before(end); i++ {
			g := grantRecord{keyIndex: (i*7 + clientID) % keys, sentAt: time.Now()}
			key := names[g.keyIndex]
			id := c.Send(harness.Acquire(key, time.Minute))
			c.Send(wire.Request{Op: wire.OpPing})
			for g.token == 0 || g.queuedAt.IsZero() {
				switch r := c.Read(); {
				case r.Op == wire.OpPing:
					g.queuedAt = time.Now()
				case r.ID == id && r.Status == wire.StatusGranted:
					g.token = r.Token
					mu.Lock()
					if holder[g.keyIndex] != 0 {
						t.Errorf("key %s: client %d holds it while client %d does", key, clientID, holder[g.keyIndex]-1)
					}
					if r.Token <= last[g.keyIndex] {
						t.Errorf("key %s: token %d after %d", key, r.Token, last[g.keyIndex])
					}
					holder[g.keyIndex], last[g.keyIndex] = clientID+1, r.Token
					mu.Unlock()
				default:
					t.Errorf("client %d: unexpected %c %c %s", clientID, r.Op, r.Status, r.Message)
					return clientGrants
				}
			}
			clientGrants = append(clientGrants, g)
			mu.Lock()
			holder[g.keyIndex] = 0
			mu.Unlock()
			if r := c.RoundTrip(harness.Release(key, g.token)); r.Status != wire.StatusReleased {
				t.Errorf("client %d: release of %s got the response %c", clientID, key, r.Status)
			}
		}
		return clientGrants
	}

	grants = make([][]grantRecord, clients)
	var wg sync.WaitGroup
	for clientID := range clients {
		wg.Go(func() { grants[clientID] = client(clientID) })
	}
	wg.Wait()
	checkFIFOOrder(t, grants, keys)
}

// checkFIFOOrder fails the test if a token was issued twice, or if an acquire got a higher token
// than one on the same key that was sent after the server had read it.
func checkFIFOOrder(t *testing.T, grants [][]grantRecord, keys int) {
	seen := map[uint64]bool{}
	byKey := make([][]grantRecord, keys)
	total := 0
	for _, clientGrants := range grants {
		for _, g := range clientGrants {
			if seen[g.token] {
				t.Errorf("token %d was granted twice", g.token)
			}
			seen[g.token] = true
			byKey[g.keyIndex] = append(byKey[g.keyIndex], g)
			total++
		}
	}
	pairs := 0
	for _, all := range byKey {
		// In token order, no acquire may have been sent after the server had read one with a higher
		// token.
		sort.Slice(all, func(i, j int) bool { return all[i].token < all[j].token })
		earliest := time.Time{} // earliest queuedAt among the higher tokens
		for _, a := range slices.Backward(all) {
			if !earliest.IsZero() && earliest.Before(a.sentAt) {
				t.Errorf("token %d was granted before one that the server had read %v earlier", a.token, a.sentAt.Sub(earliest))
			}
			if earliest.IsZero() || a.queuedAt.Before(earliest) {
				earliest = a.queuedAt
			}
			pairs++
		}
	}
	if total < len(grants) {
		t.Fatalf("only %d grants for %d clients: nothing was tested", total, len(grants))
	}
	t.Logf("%d grants, %d checked for FIFO order", total, pairs)
}
