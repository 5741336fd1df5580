package belief

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"holdfast/client"
)

const crowdKey, crowdSize = "crowd", 400

// takeCrowdKey gives crowdKey shared holders that outlast the history: hundreds with the option
// crowd, otherwise one.
func (w *world) takeCrowdKey(d *lockedRand) {
	hosts, each := 1, 1
	if w.on("crowd") {
		each = crowdSize
	}
	if rate := w.number("MAX_REQUESTS_PER_ADDRESS"); rate > 0 && each > rate {
		hosts, each = each/rate, rate
	}
	for range hosts {
		w.spawn(d, func(d *lockedRand) {
			c := w.newClient(w.newHost(), client.FollowAny, w.nativeAddr(w.activeProcess().rank).String())
			defer c.Close()
			opts := []client.AcquireOption{client.Shared(), client.WithLease(probeLease)}
			if w.on("values") {
				opts = append(opts, client.WithValue(`"a <value>"`))
			}
			done := make(chan error)
			for range each {
				go func() {
					_, err := c.TryAcquireToken(w.ctx, crowdKey, opts...)
					done <- err
				}()
			}
			for range each {
				if err := <-done; err != nil {
					w.fail("a holder of %q: %v", crowdKey, err)
				}
			}
		})
	}
}

// checkRelays asks the active node some questions directly, and then through each relay.
func (w *world) checkRelays(d *lockedRand) {
	active := w.activeProcess()
	if active == nil || !w.isSettled() {
		return
	}
	standby := (active.rank + 1) % w.nodes
	native := func(addr string) string {
		return w.askNatively(w.newClient(w.newHost(), client.FollowConfigured, addr))
	}
	compare := func(route, direct, relayed string) {
		if relayed != direct && w.activeProcess() == active && w.isSettled() {
			w.fail("%s changes an answer:\n%.600s\ninstead of\n%.600s", route, relayed, direct)
		}
	}
	direct := native(w.nativeAddr(active.rank).String())
	if w.is("NATIVE_STANDBY", "forward") {
		compare("a forwarding standby", direct, native(w.nativeAddr(standby).String()))
	}
	if w.on("via-tunnel") {
		compare("the tunnel", direct, native(w.baseURL(active.rank)))
	}
	if !w.is("HTTP_STANDBY", "forward") {
		return
	}
	if w.on("via-tunnel") {
		compare("a standby's tunnel", direct, native(w.baseURL(standby)))
	}
	for _, route := range w.enabled("via-http", "via-websocket") {
		compare("a standby, "+route+",", w.askInJSON(route, active.rank, d), w.askInJSON(route, standby, d))
	}
}

// The questions change nothing. Their answers may differ only in the remaining leases, and in the
// address that an error names.

func (w *world) askNatively(c *client.Client) string {
	defer c.Close()
	ctx, cancel := context.WithTimeout(w.ctx, sec)
	defer cancel()
	state, err := c.Holders(ctx, crowdKey)
	for i := range state.Holders {
		state.Holders[i].Lease, state.Holders[i].Age = 0, 0
	}
	_, mismatch := c.TryAcquire(ctx, crowdKey, client.WithSlots(2), client.WithLease(ms))
	_, tooLong := c.TryAcquire(ctx, crowdKey, client.WithLease(1000*probeLease))
	if state.Total == 0 { // the holders were lost in a fault
		mismatch = nil
	}
	answers := fmt.Sprintln(err, mismatch, tooLong, c.Release(ctx, crowdKey, 1), state.Total, state.Holders)
	return addressPattern.ReplaceAllString(answers, "")
}

var (
	addressPattern = regexp.MustCompile(`(http://)?n\d:\d+(/locks)?`)
	leasePattern   = regexp.MustCompile(`"lease":[0-9.]+`)
)

func (w *world) askInJSON(route string, rank int, d *lockedRand) string {
	p := w.newWebProgram(w.newHost(), d)
	var answers []string
	for _, q := range []jsonFields{
		{"op": "holders", "key": crowdKey},
		{"op": "acquire", "key": crowdKey, "lease": (1000 * probeLease).Seconds()},
		{"op": "release", "key": crowdKey, "token": 1},
	} {
		ctx, cancel := context.WithTimeout(w.ctx, sec)
		op := q["op"].(string)
		delete(q, "op")
		body, err := p.exchange(ctx, route, rank, op, q)
		cancel()
		answers = append(answers, fmt.Sprint(err, " ", leasePattern.ReplaceAllString(string(body), "")))
	}
	return strings.Join(answers, "\n")
}
