package conformance

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
	"holdfast/wire"
)

// bench is what one rule is tested with: fake nodes, a driver, and a record of
// all that they say. Its methods are the verbs of scripts. Each that waits has
// a time limit, and the first thing that is not as expected ends the script.
type bench struct {
	// Static.
	ctx     context.Context
	command []string
	started func() // is called when the driver has made its client
	record  *record
	net     *network

	// Owned by the script.
	driver *process // nil until the client is made
	lastID int
	token  uint64 // of the last grant

	untested string // why the script did not apply
}

// Time limits. soon is for what a client does at once, on a machine that is
// busy with other rules; slack is added to what is due at a certain time.
const (
	startTime = 15 * time.Second
	soon      = 3 * time.Second
	slack     = 400 * time.Millisecond
)

func newBench(ctx context.Context, command []string, started func()) *bench {
	r := &record{began: time.Now()}
	return &bench{ctx: ctx, command: command, started: started, record: r, net: newNetwork(r), token: 800}
}

// end stops everything and judges how the driver ended.
func (b *bench) end(kill context.CancelFunc) *finding {
	var err error
	if b.driver != nil {
		err = b.driver.end(kill)
	}
	b.net.close()
	if err != nil {
		return &finding{"the driver exits with 0 at the end of its input", err.Error()}
	}
	return nil
}

// fail ends the script.
func (b *bench) fail(expected, seen string, args ...any) {
	panic(&finding{expected, fmt.Sprintf(seen, args...)})
}

// check ends the script unless ok.
func (b *bench) check(ok bool, expected, seen string, args ...any) {
	if !ok {
		b.fail(expected, seen, args...)
	}
}

// must ends the script over a failure of the suite itself.
func (b *bench) must(err error) {
	if err != nil {
		b.fail("the suite can do its part", "%v", err)
	}
}

// nodes makes n nodes: the first is the active, the others are standbys that name it.
func (b *bench) nodes(n int) []*node {
	nodes := make([]*node, n)
	for i := range nodes {
		var err error
		nodes[i], err = b.net.add()
		b.must(err)
		if i == 0 {
			nodes[i].serve()
		} else {
			nodes[i].become(wire.RoleStandby, nodes[0])
		}
	}
	return nodes
}

// client has the driver make its client for nodes.
func (b *bench) client(o lines.Options, nodes ...*node) {
	var err error
	b.driver, err = startProcess(b.ctx, b.command, b.record)
	if err != nil {
		b.fail("the driver starts", "%v", err)
	}
	addrs := make([]string, len(nodes))
	for i, n := range nodes {
		addrs[i] = n.addr
	}
	id := b.tell(&lines.Command{Op: lines.OpNew, Addrs: addrs, Options: &o})
	a := b.answerWithin(id, startTime)
	b.check(a.OK, "new is answered ok", "%s", a.describe())
	b.started()
}

// connected makes the client and waits until it stands. A client with fewer
// connections to a single address than it should have is for rules to find
// that are about them.
func (b *bench) connected(o lines.Options, nodes ...*node) {
	b.client(o, nodes...)
	for _, n := range nodes {
		b.until("a connection to "+n.name, soon, func() bool { return len(n.welcomed()) > 0 })
	}
	if len(nodes) == 1 {
		b.happens(2*settleTime, func() bool { return len(nodes[0].welcomed()) > 1 })
	}
	b.rest(settleTime) // until the client has read the welcomes
}

// upgraded makes a single node that honours request options and states grace, and connects the client.
func (b *bench) upgraded(o lines.Options, grace time.Duration) *node {
	n := b.nodes(1)[0]
	n.offer(wire.FeatureOptions, grace)
	b.connected(o, n)
	return n
}

const settleTime = 150 * time.Millisecond

// rest lets d pass.
func (b *bench) rest(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-b.ctx.Done():
		b.fail("the rule is tested within its time", "%v", context.Cause(b.ctx))
	}
}

// until waits for ok, which looks at the network and the driver.
func (b *bench) until(expected string, within time.Duration, ok func() bool) {
	if !b.happens(within, ok) {
		b.fail(fmt.Sprintf("%s, within %v", expected, within), "%s", b.seen())
	}
}

// happens waits for ok and says whether it came.
func (b *bench) happens(within time.Duration, ok func() bool) bool {
	timer := time.NewTimer(within)
	defer timer.Stop()
	for {
		b.net.mu.Lock()
		arrived := b.net.changed
		b.net.mu.Unlock()
		var said chan struct{}
		if b.driver != nil {
			b.driver.mu.Lock()
			said = b.driver.changed
			b.driver.mu.Unlock()
		}
		if ok() {
			return true
		}
		select {
		case <-arrived:
		case <-said:
		case <-timer.C:
			return false
		case <-b.ctx.Done():
			b.fail("the rule is tested within its time", "%v", context.Cause(b.ctx))
		}
	}
}

// seen says what is there instead of what was expected.
func (b *bench) seen() string {
	var parts []string
	b.net.mu.Lock()
	for _, r := range b.net.inbox {
		parts = append(parts, r.String())
	}
	b.net.mu.Unlock()
	if b.driver != nil {
		b.driver.mu.Lock()
		if b.driver.fault != "" {
			parts = append(parts, b.driver.fault)
		}
		b.driver.mu.Unlock()
	}
	if len(parts) == 0 {
		return "nothing of the kind"
	}
	return strings.Join(parts, "; ")
}
