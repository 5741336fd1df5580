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
	// waitMessageDelay is how long run waits for the lock before it prints what it is waiting for.
	waitMessageDelay = 3 * time.Second
	// holderLookupTimeout limits the lookup of the holder for the waiting message.
	holderLookupTimeout = 2 * time.Second
	// maxQueuedWarnings is the capacity of the warning queue; further warnings are dropped.
	maxQueuedWarnings = 16
)

// warningPrinter prints run's warnings in the background, so that a blocked stderr cannot delay a
// signal to the command or the release.
type warningPrinter struct {
	app           *app
	quiet         bool
	queue         chan string
	printerDone   sync.WaitGroup
	explainerDone sync.WaitGroup
}

func (a *app) startWarningPrinter() *warningPrinter {
	p := &warningPrinter{app: a, quiet: a.quiet, queue: make(chan string, maxQueuedWarnings)}
	p.printerDone.Go(func() {
		for text := range p.queue {
			a.printStderr("holdfast: %s\n", text)
		}
	})
	return p
}

func (p *warningPrinter) warn(format string, args ...any) {
	if !p.quiet {
		p.warnAlways(format, args...)
	}
}

// warnAlways queues a warning that -q does not suppress.
func (p *warningPrinter) warnAlways(format string, args ...any) {
	select {
	case p.queue <- fmt.Sprintf(format, args...):
	default:
	}
}

// close waits until all queued warnings are printed.
func (p *warningPrinter) close() {
	p.explainerDone.Wait()
	close(p.queue)
	p.printerDone.Wait()
}

// explainWait prints what run is waiting for after waitMessageDelay, unless waitCtx ends first.
func (p *warningPrinter) explainWait(waitCtx context.Context, c *client.Client, key string) {
	if p.quiet {
		return
	}
	if p.app.getenv(envKey) == key || slices.Contains(strings.Split(p.app.getenv(envRunKeys), "\n"), key) {
		p.warn("nested run: a parent process already holds %q, and locks are not reentrant, so this may deadlock", key)
	}
	p.explainerDone.Go(func() {
		select {
		case <-time.After(waitMessageDelay):
		case <-waitCtx.Done():
			return
		}
		detail := p.app.describeOutage(waitCtx, c)
		if detail == "" {
			detail = p.app.describeHolder(waitCtx, key)
		}
		if waitCtx.Err() == nil {
			p.warn("waiting for %q%s", key, detail)
		}
	})
}

// describeHolder describes the holder of key. It returns "" if the HTTP port is unreachable or the
// auth token may not read.
func (a *app) describeHolder(ctx context.Context, key string) string {
	ctx, cancel := context.WithTimeout(ctx, holderLookupTimeout)
	defer cancel()
	c, err := a.newAPIClientContext(ctx, &a.conn.http, 0)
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
	if c.Get(ctx, "/v1/lock", url.Values{"key": {key}, "waiters": {"0"}}, &lock) != nil || len(lock.Holders) == 0 {
		return ""
	}
	text := fmt.Sprintf(", held by %s for %s", displayOwner(lock.Holders[0].Owner), formatSeconds(lock.Holders[0].HeldFor))
	if lock.HoldersTotal > 1 {
		text += " and by " + pluralize(lock.HoldersTotal-1, "other")
	}
	return text
}
