package redisproxy

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

// commandTimeout limits a command: see deadline. It outlasts an ordinary failover, and ends before
// redis-py gives a command up after 5 s and repeats it.
const commandTimeout = 4500 * time.Millisecond

// request is one command, from its arrival to its reply.
type request struct {
	// Set by the reader.
	conn     *conn
	args     []string
	op       operation // nil if the reader has set the reply
	isScript bool
	keyUse
	db, protocol int64
	received     moment
	arrived      moment // the same or, after a backlog, the earliest at which it can have arrived
	turn         *turn
	reserved     int64         // bytes of the shared budget
	finished     chan struct{} // closed once it has taken effect or failed

	// Set before finished is closed, and then owned by the goroutine that is writing.
	reply  any
	leases []*step // those that the reply reports; not changed later
}

// newRequest returns the request for a command. It runs a command that uses no key.
func (c *conn) newRequest(args []string) *request {
	name := strings.ToLower(args[0])
	r := &request{args: args, db: c.db, arrived: c.in.arrival(), received: c.in.readAt}
	switch cmd := keyCommands[name]; {
	case !c.authDeadline.IsZero() && name != "auth" && name != "hello" && name != "quit":
		r.reply = resp.Refusal("NOAUTH Authentication required.")
	case name == "subscribe", name == "psubscribe", name == "ssubscribe", name == "monitor":
		// A client may unsubscribe without reading the reply, and then take each reply for the next command's.
		r.reply, c.closing = unknownCommand(args[0]), true
	case c.inMulti && name != "quit":
		r.reply = c.multiCommand(name)
	case name == "eval" || name == "evalsha":
		r.prepareScript(c.proxy.scripts, name)
	case cmd.run != nil:
		r.op, r.keyUse = func(v *view) any { return v.call(args) }, cmd.keyUse(args[1:])
	default:
		r.reply = c.sessionCommand(name, args)
	}
	if len(r.keys) > maxKeys { // it fails, unless it uses only some of them
		r.keys, r.mayUseOthers = nil, true
	}
	return r
}

func (r *request) prepareScript(s *scripts, name string) {
	op, use, err := s.prepare(name, r.args[1:])
	if err != nil {
		r.reply = err
		return
	}
	if use.mayUseOthers { // a trial run finds most of them in time for their queues
		v := r.newView(nil)
		op(v)
		for _, key := range use.keys {
			v.touch(key)
		}
		use.keys = slices.Collect(maps.Keys(v.entries))
	}
	r.op = op
	r.keyUse = use
	r.isScript = true
}

func (r *request) newView(known map[string]grant) *view {
	v := newView(known)
	v.db, v.now = r.db, r.received.at.UnixMilli()
	return v
}

// deadline is commandTimeout after r's arrival or, if that is later, after the last reply to an earlier
// command of the connection that the cluster has served. So in an outage a whole pipeline fails at once,
// while one that is being served may take any time.
func (r *request) deadline() time.Time {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	return r.deadlineLocked()
}

func (r *request) deadlineLocked() time.Time {
	return later(r.arrived.at, r.conn.servedAt).Add(commandTimeout)
}

// withDeadline returns a context that ends at the deadline, which may move meanwhile.
func (r *request) withDeadline() (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	c := r.conn
	left := func() time.Duration { return time.Until(r.deadlineLocked()) }
	c.mu.Lock()
	defer c.mu.Unlock()
	if left() <= 0 {
		cancel(context.DeadlineExceeded)
	}
	var timer *time.Timer
	timer = time.AfterFunc(left(), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if d := left(); d > 0 && ctx.Err() == nil {
			timer.Reset(d)
		} else {
			cancel(context.DeadlineExceeded)
		}
	})
	return ctx, func() {
		cancel(nil)
		timer.Stop()
	}
}

func (r *request) hasFailed() bool {
	_, failed := r.reply.(resp.Error)
	return failed
}

// run executes r, and writes the replies that are complete then.
func (r *request) run() {
	if r.op != nil {
		ctx, stop := r.withDeadline()
		err := r.execute(ctx)
		stop()
		r.turn.leave()
		if err != nil {
			r.reply = toErrorReply(err)
		}
	}
	close(r.finished)
	r.conn.writeReplies()
}

func (r *request) execute(ctx context.Context) error {
	t := newTransaction(r)
	if len(r.turn.queues) > 1 {
		if err := t.readAhead(ctx); err != nil {
			return err
		}
	}
	if err := r.awaitEarlier(ctx, r.runsAfter); err != nil {
		return err
	}
	if err := r.turn.wait(ctx); err != nil {
		return err
	}
	if err := t.runOnOwnGrant(ctx); err != errConflict {
		return err
	}
	return t.run(ctx)
}

// runsAfter reports whether r must wait for an earlier request of its connection, whatever their keys are.
func (r *request) runsAfter(earlier *request) bool { return r.mayUseOthers || earlier.mayUseOthers }

func (r *request) isFinished() bool {
	select {
	case <-r.finished:
		return true
	default:
		return false
	}
}

// findEarlier returns the connection's first unanswered request before r that matches, or nil.
func (r *request) findEarlier(matches func(*request) bool) *request {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	for _, earlier := range r.conn.unanswered {
		if earlier == r {
			break
		} else if matches(earlier) {
			return earlier
		}
	}
	return nil
}

// awaitEarlier waits until the connection's earlier requests that match have finished. r's turn must
// not be running.
func (r *request) awaitEarlier(ctx context.Context, matches func(*request) bool) error {
	for {
		earlier := r.findEarlier(func(e *request) bool { return matches(e) && !e.isFinished() })
		if earlier == nil {
			return nil
		}
		select {
		case <-earlier.finished:
		case <-ctx.Done():
			return errWaitedTooLong
		}
	}
}

// awaitEarlierAcquires lets a running request wait for its connection's earlier acquires, so that a
// program can take its next lock and release its last one in one pipeline.
func (r *request) awaitEarlierAcquires(ctx context.Context) error {
	r.turn.pause()
	if err := r.awaitEarlier(ctx, func(earlier *request) bool { return earlier.mayAcquire }); err != nil {
		return err
	}
	return r.turn.wait(ctx)
}

// supersede keeps the connection's earlier replies from renewing a grant that r shortens or releases.
func (r *request) supersede(token uint64) {
	r.findEarlier(func(earlier *request) bool {
		if earlier.isFinished() {
			for _, s := range earlier.leases {
				if s.token == token {
					s.superseded.Store(true)
				}
			}
		}
		return false
	})
}
