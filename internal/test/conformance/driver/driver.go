// Package driver is the conformance driver for package client. It reads commands from one stream
// and writes responses to another.
package driver

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"holdfast/client"
	"holdfast/internal/test/conformance/lines"
)

// Serve executes the commands from in until EOF, then closes the client and waits for the calls in
// flight. The extra options are applied after those of the "new" command.
func Serve(in io.Reader, out io.Writer, extra ...client.Option) error {
	s := &session{out: json.NewEncoder(out), extraOptions: extra, acquires: make(map[int]*acquireCall), followers: make(map[string]*follower)}
	defer s.close()
	input := bufio.NewScanner(in)
	input.Buffer(nil, lines.MaxBytes)
	for input.Scan() {
		var cmd lines.Command
		if err := json.Unmarshal(input.Bytes(), &cmd); err != nil {
			return fmt.Errorf("read a command: %w", err)
		}
		s.handleCommand(&cmd)
	}
	return input.Err()
}

// session is the state of one Serve call: the client and its acquires.
type session struct {
	// Owned by Serve's goroutine.
	extraOptions []client.Option
	client       *client.Client
	acquires     map[int]*acquireCall // by the command ID of the acquire
	followers    map[string]*follower // by key
	wg           sync.WaitGroup

	outMu sync.Mutex // guards out
	out   *json.Encoder
}

// acquireCall is an acquire command and the lock that it returned.
type acquireCall struct {
	id     int
	ctx    context.Context // for the acquire and the release of its lock
	cancel context.CancelFunc
	done   chan struct{} // closed when the acquire has returned and lock is set
	lock   *client.Lock  // nil if it was not granted
	block  *block        // nil for a plain acquire
}

// handleCommand executes cmd. Commands that can block run in their own goroutine.
func (s *session) handleCommand(cmd *lines.Command) {
	if s.client == nil && cmd.Op != lines.OpNew {
		s.reject(cmd.ID, lines.ErrUnsupported, "new comes first")
		return
	}
	switch cmd.Op {
	case lines.OpNew:
		s.handleNew(cmd)
	case lines.OpAcquire:
		s.handleAcquire(cmd)
	case lines.OpRelease, lines.OpExtend, lines.OpHeld:
		s.handleLockCommand(cmd)
	case lines.OpCancel:
		if c := s.acquires[cmd.Target]; c != nil {
			c.cancel()
		}
		s.writeLine(&lines.Response{ID: cmd.ID, OK: true})
	case lines.OpReady, lines.OpPing:
		s.wg.Go(func() { s.respond(cmd.ID, s.client.Ready(context.Background())) })
	case lines.OpHolders:
		s.wg.Go(func() {
			state, err := s.client.Holders(context.Background(), cmd.Key)
			s.respondHolders(cmd.ID, state, err)
		})
	case lines.OpExtendToken:
		s.wg.Go(func() {
			_, err := s.client.Extend(context.Background(), cmd.Key, cmd.Token, fromMillis(cmd.LeaseMS))
			s.respond(cmd.ID, err)
		})
	case lines.OpFollow:
		s.handleFollow(cmd)
	case lines.OpDisable:
		s.wg.Go(func() { s.respond(cmd.ID, s.client.Disable(context.Background(), cmd.Key, cmd.Resource, cmd.Reason)) })
	case lines.OpEnable:
		s.wg.Go(func() { s.respond(cmd.ID, s.client.Enable(context.Background(), cmd.Key, cmd.Resource)) })
	case lines.OpClose:
		s.wg.Go(func() { s.respond(cmd.ID, s.client.Close()) })
	default:
		s.reject(cmd.ID, lines.ErrUnsupported, "unknown op "+cmd.Op)
	}
}

// close closes the client, cancels all acquires and waits for the goroutines.
func (s *session) close() {
	if s.client != nil {
		s.client.Close()
	}
	for _, c := range s.acquires {
		c.cancel()
	}
	s.wg.Wait()
	for _, f := range s.followers {
		f.stop()
	}
}

func (s *session) handleNew(cmd *lines.Command) {
	if s.client != nil {
		s.reject(cmd.ID, lines.ErrUnsupported, "there is a client already")
		return
	}
	c, err := client.New(cmd.Addrs, append(clientOptions(cmd.Options), s.extraOptions...)...)
	if err != nil {
		s.reject(cmd.ID, lines.ErrUnsupported, err.Error())
		return
	}
	s.client = c
	s.writeLine(&lines.Response{ID: cmd.ID, OK: true, Ops: []string{lines.OpExtendToken, lines.OpHolders, lines.OpFollow, lines.CapabilityWeight, lines.CapabilityBlock, lines.CapabilityMaxHold, lines.CapabilityPools}})
}

func (s *session) handleAcquire(cmd *lines.Command) {
	opts, err := acquireOptions(cmd)
	if err != nil {
		s.reject(cmd.ID, lines.ErrUnsupported, err.Error())
		return
	}
	c := &acquireCall{id: cmd.ID, done: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	s.acquires[cmd.ID] = c
	s.wg.Go(func() {
		take := s.client.Acquire
		if cmd.Block {
			c.block = &block{session: s}
			take = c.block.enter
		} else if cmd.WaitMS != nil && *cmd.WaitMS == 0 {
			take = s.client.TryAcquire
		}
		lock, err := take(c.ctx, cmd.Key, opts...)
		c.lock = lock
		close(c.done)
		if err != nil {
			s.respondError(cmd.ID, err)
			return
		}
		s.writeLine(&lines.Response{ID: cmd.ID, OK: true, Token: lock.Token(), UntilMS: untilMS(lock), SlotNumbers: lock.SlotNumbers(), Resource: lock.Resource()})
		s.reportLoss(c)
	})
}

func (c *acquireCall) release() error {
	if c.block != nil {
		return c.block.leave()
	}
	return c.lock.Release(c.ctx)
}

// reportLoss waits until c's lock ends, and sends a lost event unless it was released.
func (s *session) reportLoss(c *acquireCall) {
	ctx := c.lock.Context()
	<-ctx.Done()
	if cause := context.Cause(ctx); cause != client.ErrReleased {
		s.writeLine(&lines.Response{Event: lines.EventLost, Lock: c.id, Reason: cause.Error()})
	}
}

// handleLockCommand runs a release, extend or held command once its acquire has returned.
func (s *session) handleLockCommand(cmd *lines.Command) {
	c := s.acquires[cmd.Lock]
	if c == nil {
		s.reject(cmd.ID, lines.ErrUnsupported, fmt.Sprintf("no acquire %d", cmd.Lock))
		return
	}
	s.wg.Go(func() {
		<-c.done
		if c.lock == nil {
			s.reject(cmd.ID, lines.ErrNotHeld, "the acquire got no lock")
			return
		}
		switch cmd.Op {
		case lines.OpRelease:
			s.respond(cmd.ID, c.release())
		case lines.OpHeld:
			s.writeLine(&lines.Response{ID: cmd.ID, OK: true, Held: c.lock.Err() == nil})
		case lines.OpExtend:
			if err := c.lock.Extend(context.Background(), fromMillis(cmd.LeaseMS)); err != nil {
				s.respondError(cmd.ID, err)
				return
			}
			s.writeLine(&lines.Response{ID: cmd.ID, OK: true, UntilMS: untilMS(c.lock)})
		}
	})
}

// untilMS returns for how many more milliseconds l is certainly held, rounded down.
func untilMS(l *client.Lock) int64 { return time.Until(l.Until()).Milliseconds() }

func fromMillis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
