package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/replica"
)

const (
	// maxLinksPerPeer limits the concurrent links per peer name. Two are normal for a moment when
	// both sides dial, and more while the machine works out which are dead.
	maxLinksPerPeer = 4

	// maxPendingHandshakes limits the incoming handshakes in progress per peer name.
	maxPendingHandshakes = 4
)

// Owner receives the transport's inputs. It is the node that runs the replica machine.
type Owner interface {
	// Step handles a replica.LinkUp, LinkDown, DialFailed, RetiredLinks, Received, Probe or Pull,
	// and executes the resulting actions before it returns. It may call Push. Step is called
	// concurrently, but for each link LinkUp comes first and messages arrive in order. Only calls
	// already in flight can follow a LinkDown or CloseLink. An input's byte slices are valid until
	// Step returns.
	Step(in replica.Input)
}

// Transport holds the links of one node. It is the http.Handler of Path.
type Transport struct {
	// Immutable after construction.
	cfg      Config
	log      *slog.Logger
	name     string                    // this node's name
	resolver *resolver                 // nil if Config.Dial was given
	dialers  [replica.MaxNodes]*dialer // by rank; nil for this node and unused ranks

	logLimiter logLimiter
	flapping   [replica.MaxNodes + 1]atomic.Bool // indexed by rank+1: the peer's last link was short-lived

	mu         sync.Mutex // guards what follows
	owner      Owner      // nil unless Run is running
	started    bool
	lastLinkID replica.LinkID
	links      map[replica.LinkID]*conn
	handshakes map[replica.Rank][]net.Conn // incoming connections in the handshake, oldest first
	goroutines sync.WaitGroup              // incremented only while owner is set
}

// New returns a transport, which is idle until Run is called.
func New(cfg Config) (*Transport, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Wall == nil {
		cfg.Wall = time.Now
	}
	var res *resolver
	if cfg.Dial == nil {
		res = newResolver()
		cfg.Dial = res.dial
	}
	t := &Transport{
		cfg: cfg, log: cfg.Log, name: cfg.Peers[cfg.Rank].Name, resolver: res,
		links: map[replica.LinkID]*conn{}, handshakes: map[replica.Rank][]net.Conn{},
	}
	for i, p := range cfg.Peers {
		if r := replica.Rank(i); r != cfg.Rank {
			t.dialers[i] = newDialer(t, r, p)
		}
	}
	return t, nil
}

// Run dials peers, accepts links and carries messages until ctx is done. It then flushes queued
// messages within Config.Timeout, closes all links, and returns nil once its goroutines have
// exited. owner must keep handling Step until then. Run can be called only once.
func (t *Transport) Run(ctx context.Context, owner Owner) error {
	if err := t.start(owner); err != nil {
		return err
	}
	for _, d := range t.dialers {
		if d != nil {
			t.goroutines.Go(func() { d.run(ctx) })
		}
	}
	t.goroutines.Go(func() { t.watchSecrets(ctx) })
	<-ctx.Done()
	t.shutdown()
	t.goroutines.Wait()
	if t.resolver != nil {
		t.resolver.close()
	}
	return nil
}

func (t *Transport) start(owner Owner) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.started {
		return errors.New("peer links: a transport runs once")
	}
	t.started, t.owner = true, owner
	return nil
}

func (t *Transport) shutdown() {
	t.mu.Lock()
	t.owner = nil
	links := slices.Collect(maps.Values(t.links))
	pending := slices.Concat(slices.Collect(maps.Values(t.handshakes))...)
	t.mu.Unlock()
	deadline := time.Now().Add(t.cfg.Timeout)
	for _, c := range links {
		c.outbox.close(errStopping.Error(), deadline)
	}
	for _, raw := range pending {
		raw.Close()
	}
}

// Push executes a Send, Wake, Acked, CloseLink or Redial action, and returns false for any other.
// It never blocks or calls the owner. Actions for closed links are ignored.
func (t *Transport) Push(a replica.Action) bool {
	switch a := a.(type) {
	case replica.Send:
		if c := t.linkByID(a.Link); c != nil {
			c.outbox.enqueue(a)
		}
	case replica.Wake:
		if c := t.linkByID(a.Link); c != nil {
			c.outbox.requestPull()
		}
	case replica.Acked:
		if c := t.linkByID(a.Link); c != nil {
			c.outbox.skipPacing()
		}
	case replica.CloseLink:
		if c := t.linkByID(a.Link); c != nil {
			c.outbox.close(a.Why, time.Now().Add(t.cfg.Timeout))
			t.removeLink(c)
		}
	case replica.Redial:
		if d := t.dialerFor(a.Peer); d != nil { // deferred while another link exists: if two break together, the machine sends only one Redial
			trySignal(d.redialNow)
		}
	default:
		return false
	}
	return true
}

func (t *Transport) linkByID(id replica.LinkID) *conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.links[id]
}

func (t *Transport) dialerFor(r replica.Rank) *dialer {
	if r < 0 || int(r) >= len(t.dialers) {
		return nil
	}
	return t.dialers[r]
}

// rankOf returns the rank of the named peer. It returns Nobody for this node's own name and for
// unlisted names, which are left to the machine to refuse.
func (t *Transport) rankOf(name string) replica.Rank {
	for r, p := range t.cfg.Peers {
		if p.Name == name && replica.Rank(r) != t.cfg.Rank {
			return replica.Rank(r)
		}
	}
	return replica.Nobody
}

// isLinked reports whether a peer has a link that is not retired.
func (t *Transport) isLinked(r replica.Rank) bool {
	current, _ := t.linksTo(r)
	return current
}

// IsLinkedFrom reports whether the other end of some link has the IP address a.
func (t *Transport) IsLinkedFrom(a netip.Addr) bool {
	return t.findLink(func(c *conn) bool { return c.remoteIP() == a }) != nil
}

// RoundTrip returns the round trip to the most distant peer, including any queue on the way. A peer
// without a link counts with the shortest one of its last link. It takes no lock.
func (t *Transport) RoundTrip() (longest time.Duration) {
	for _, d := range t.dialers {
		if d != nil {
			longest = max(longest, time.Duration(d.roundTrip.Load()))
		}
	}
	return longest
}

// findLink returns the newest link that matches, or nil. It calls match with t.mu held.
func (t *Transport) findLink(match func(*conn) bool) (found *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.links {
		if match(c) && (found == nil || c.id > found.id) {
			found = c
		}
	}
	return found
}

func (t *Transport) countLinksLocked(r replica.Rank) (n int) {
	for _, c := range t.links {
		if c.peerRank == r {
			n++
		}
	}
	return n
}

// addLink assigns c an ID and makes it available to Push. The caller must run it.
func (t *Transport) addLink(c *conn) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.owner == nil:
		return errStopping
	case t.countLinksLocked(c.peerRank) >= maxLinksPerPeer:
		return &refusal{text: fmt.Sprintf("%d links to node %q stand already", maxLinksPerPeer, c.peerName)}
	}
	t.lastLinkID++
	c.id, c.owner = t.lastLinkID, t.owner
	t.links[c.id] = c
	t.goroutines.Add(1)
	return nil
}

// removeLink unregisters c, if it is still registered, and notifies its dialer.
func (t *Transport) removeLink(c *conn) {
	t.mu.Lock()
	if t.links[c.id] != c {
		t.mu.Unlock()
		return
	}
	d := t.dialerFor(c.peerRank)
	if d != nil {
		d.addressWorked.Store(c.verified.Load()) // before the dialer can see that the link is gone
	}
	delete(t.links, c.id)
	t.mu.Unlock()
	c.removed.Store(true)
	if d != nil {
		d.onLinkClosed(time.Since(c.openedAt))
	}
}

// notifyOwner passes an input that belongs to no link to the owner, if the transport is running.
func (t *Transport) notifyOwner(in replica.Input) {
	t.mu.Lock()
	owner := t.owner
	t.mu.Unlock()
	if owner != nil {
		owner.Step(in)
	}
}

// trackHandler adds the calling goroutine to those that Run waits for. It returns false if the
// transport is not running.
func (t *Transport) trackHandler() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.owner == nil {
		return false
	}
	t.goroutines.Add(1)
	return true
}

// addHandshake registers an incoming handshake, evicting the peer's oldest if there are too many. A
// real peer needs its slot only briefly, so replayed requests cannot lock it out.
func (t *Transport) addHandshake(r replica.Rank, raw net.Conn) bool {
	t.mu.Lock()
	if t.owner == nil {
		t.mu.Unlock()
		return false
	}
	pending, oldest := append(t.handshakes[r], raw), net.Conn(nil)
	if len(pending) > maxPendingHandshakes {
		oldest = pending[0] // read it before Delete shifts the slice
		pending = slices.Delete(pending, 0, 1)
	}
	t.handshakes[r] = pending
	t.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	return true
}

func (t *Transport) removeHandshake(r replica.Rank, raw net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handshakes[r] = slices.DeleteFunc(t.handshakes[r], func(g net.Conn) bool { return g == raw })
}

// trySignal does a non-blocking send on a channel of capacity 1.
func trySignal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
