package main

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/discover"
	"holdfast/internal/httpapi"
)

const (
	// waitMessageDelay is how long run and acquire wait for a lock before they print the cause.
	waitMessageDelay = 3 * time.Second
	// causeLookupTimeout limits the lookup of that cause.
	causeLookupTimeout = 2 * time.Second
	// maxClaimsForChain is the number of holders and waiters up to which a waiter asks for its
	// chain. The node scans its whole table for each, and many jobs can start to wait at once.
	maxClaimsForChain = 10_000
)

// waitExplainer tells the user of run or acquire why the command waits.
type waitExplainer struct {
	app      *app
	flags    *lockFlags
	refusals chan client.Event // holds one; the client's next try replaces any that is dropped
}

func (a *app) newWaitExplainer(f *lockFlags) *waitExplainer {
	return &waitExplainer{app: a, flags: f, refusals: make(chan client.Event, 1)}
}

func (x *waitExplainer) onClientEvent(e client.Event) {
	if e.Kind == client.EventUnavailable {
		select {
		case x.refusals <- e:
		default:
		}
	}
}

// start explains the wait for key in the background, until stop is called.
func (x *waitExplainer) start(ctx context.Context, c *client.Client, key string, warn func(string, ...any)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	if !x.app.quiet && x.flags.wait != 0 {
		running.Go(func() { x.explain(ctx, c, key, warn) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// explain prints each new refusal at once, and any other cause after waitMessageDelay without one.
func (x *waitExplainer) explain(ctx context.Context, c *client.Client, key string, warn func(string, ...any)) {
	lookup := time.NewTimer(waitMessageDelay)
	defer lookup.Stop()
	for printed := ""; ctx.Err() == nil; {
		var detail string
		select {
		case refusal := <-x.refusals:
			detail = ": " + refusal.Err.Error()
			lookup.Reset(waitMessageDelay)
		case <-lookup.C:
			detail = x.app.describeOutage(ctx, c)
			if detail == "" {
				detail = x.describeQueue(ctx, key)
			}
		case <-ctx.Done():
		}
		if line := fmt.Sprintf("waiting for %q%s", key, detail); line != printed && ctx.Err() == nil {
			warn("%s", line)
			printed = line
		}
	}
}

// describeQueue says who holds key and what blocks this command. It returns "" if the HTTP port is
// unreachable or the auth token may not read.
func (x *waitExplainer) describeQueue(ctx context.Context, key string) string {
	ctx, cancel := context.WithTimeout(ctx, causeLookupTimeout)
	defer cancel()
	c, err := x.app.newAPIClientContext(ctx, &x.app.conn.http, 0)
	if err != nil {
		return ""
	}
	defer c.Close()
	// A request without the read scope would show up as an auth failure in the node's log.
	var node discover.Node
	if c.Get(ctx, discover.Path, nil, &node) != nil || !node.MayRead {
		return ""
	}
	var lock httpapi.Lock
	if c.Get(ctx, "/v1/lock", url.Values{"key": {key}, "waiters": {"1"}}, &lock) != nil || len(lock.Holders) == 0 {
		return ""
	}
	text := fmt.Sprintf(", held by %s for %s", displayOwner(lock.Holders[0].Owner), formatSeconds(lock.Holders[0].HeldFor))
	if lock.HoldersTotal > 1 {
		text += " and by " + pluralize(lock.HoldersTotal-1, "other")
	} else {
		text += " (" + describeLiveness(&lock.Holders[0]) + ")"
	}
	causes := summarizeChain(x.fetchChain(ctx, c, key))
	if need := firstWaiterNeed(&lock); len(causes) == 0 && need != "" {
		causes = []string{"the first waiter, " + displayOwner(lock.Waiters[0].Owner) + ", " + need}
	}
	return strings.Join(append([]string{text}, causes...), "; ")
}

// fetchChain returns the chain of this command's wait for key, or nil if it is unknown or costly.
func (x *waitExplainer) fetchChain(ctx context.Context, c *httpapi.Client, key string) []httpapi.Link {
	var node httpapi.Node
	if c.Get(ctx, "/v1/node", nil, &node) != nil || node.Held+node.Waiters > maxClaimsForChain {
		return nil
	}
	var o httpapi.Owner
	if c.Get(ctx, "/v1/owner", url.Values{"name": {x.flags.owner}}, &o) != nil {
		return nil
	}
	return chainFrom(o.Chain, func(l *httpapi.Link) bool { // other commands may have the same label
		return l.Key == key && l.Shared == x.flags.shared && max(l.Weight, 1) == x.flags.weight
	})
}

// summarizeChain shortens what why prints about one wait to a few phrases.
func summarizeChain(chain []httpapi.Link) (causes []string) {
	if len(chain) == 0 {
		return nil
	}
	own := &chain[0]
	if need := describeNeed(own); need != "" {
		causes = append(causes, "this request "+need)
	} else if own.Position > 1 {
		causes = append(causes, fmt.Sprintf("queue position %d", own.Position))
	}
	if own.Holder == nil {
		causes = append(causes, describeBlocker(own)[0])
	}
	if i := slices.IndexFunc(chain, func(l httpapi.Link) bool { return l.State == "cycle" }); i >= 0 {
		return append(causes, describeLink(&chain[i]), cycleVerdict)
	}
	if i := slices.IndexFunc(chain, func(l httpapi.Link) bool { return l.State == "root" }); i >= 0 && chain[i].Key != own.Key {
		return append(causes, describeLink(&chain[i]))
	}
	if len(chain) == 1 && own.State == "self" {
		return append(causes, selfVerdict)
	}
	return causes
}

func describeLink(l *httpapi.Link) string {
	return fmt.Sprintf("%s waits for %s, blocked by %s", displayText(l.Owner), displayText(l.Key), displayOwner(l.Blocker))
}
