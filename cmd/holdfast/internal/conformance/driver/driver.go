// Package driver drives package client for the conformance suite: it reads
// commands from one stream and answers on another.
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
	"holdfast/cmd/holdfast/internal/conformance/lines"
)

// Serve obeys the commands of in until its end, then closes the client and
// waits for what is under way. extra options follow those of the new command.
func Serve(in io.Reader, out io.Writer, extra ...client.Option) error {
	s := &session{out: json.NewEncoder(out), extra: extra, calls: make(map[int]*call)}
	defer s.end()
	input := bufio.NewScanner(in)
	input.Buffer(nil, lines.MaxBytes)
	for input.Scan() {
		var cmd lines.Command
		if err := json.Unmarshal(input.Bytes(), &cmd); err != nil {
			return fmt.Errorf("read a command: %w", err)
		}
		s.obey(&cmd)
	}
	return input.Err()
}

// session is the life of one client.
type session struct {
	// Owned by Serve.
	extra  []client.Option
	client *client.Client
	calls  map[int]*call // by the id of the acquire
	wg     sync.WaitGroup

	outMu sync.Mutex // guards out
	out   *json.Encoder
}

// call is an acquire and the lock that came of it.
type call struct {
	id     int
	ctx    context.Context // of the acquire and of the release of its lock
	cancel context.CancelFunc
	done   chan struct{} // closed once the acquire is decided; lock is set before
	lock   *client.Lock  // nil: not granted
}

// obey begins cmd, and answers what can be answered at once.
func (s *session) obey(cmd *lines.Command) {
	if s.client == nil && cmd.Op != lines.OpNew {
		s.refuse(cmd.ID, lines.ErrUnsupported, "new comes first")
		return
	}
	switch cmd.Op {
	case lines.OpNew:
		s.make(cmd)
	case lines.OpAcquire:
		s.acquire(cmd)
	case lines.OpRelease, lines.OpExtend, lines.OpHeld:
		s.withLock(cmd)
	case lines.OpCancel:
		if c := s.calls[cmd.Target]; c != nil {
			c.cancel()
		}
		s.say(&lines.Answer{ID: cmd.ID, OK: true})
	case lines.OpReady, lines.OpPing:
		s.wg.Go(func() { s.conclude(cmd.ID, s.client.Ready(context.Background())) })
	case lines.OpClose:
		s.wg.Go(func() { s.conclude(cmd.ID, s.client.Close()) })
	default:
		s.refuse(cmd.ID, lines.ErrUnsupported, "unknown op "+cmd.Op)
	}
}

// end leaves nothing behind.
func (s *session) end() {
	if s.client != nil {
		s.client.Close()
	}
	for _, c := range s.calls {
		c.cancel()
	}
	s.wg.Wait()
}

func (s *session) make(cmd *lines.Command) {
	if s.client != nil {
		s.refuse(cmd.ID, lines.ErrUnsupported, "there is a client already")
		return
	}
	c, err := client.New(cmd.Addrs, append(clientOptions(cmd.Options), s.extra...)...)
	if err != nil {
		s.refuse(cmd.ID, lines.ErrUnsupported, err.Error())
		return
	}
	s.client = c
	s.say(&lines.Answer{ID: cmd.ID, OK: true})
}

func (s *session) acquire(cmd *lines.Command) {
	opts, err := acquireOptions(cmd)
	if err != nil {
		s.refuse(cmd.ID, lines.ErrUnsupported, err.Error())
		return
	}
	c := &call{id: cmd.ID, done: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	s.calls[cmd.ID] = c
	s.wg.Go(func() {
		take := s.client.Acquire
		if cmd.WaitMS != nil && *cmd.WaitMS == 0 {
			take = s.client.TryAcquire
		}
		lock, err := take(c.ctx, cmd.Key, opts...)
		c.lock = lock
		close(c.done)
		if err != nil {
			s.fail(cmd.ID, err)
			return
		}
		s.say(&lines.Answer{ID: cmd.ID, OK: true, Token: lock.Token(), UntilMS: untilMS(lock)})
		s.watch(c)
	})
}

// watch tells when the lock of c is lost.
func (s *session) watch(c *call) {
	ctx := c.lock.Context()
	<-ctx.Done()
	if cause := context.Cause(ctx); cause != client.ErrReleased {
		s.say(&lines.Answer{Event: lines.EventLost, Lock: c.id, Reason: cause.Error()})
	}
}

// withLock runs a command on a lock, once it is decided whether there is one.
func (s *session) withLock(cmd *lines.Command) {
	c := s.calls[cmd.Lock]
	if c == nil {
		s.refuse(cmd.ID, lines.ErrUnsupported, fmt.Sprintf("no acquire %d", cmd.Lock))
		return
	}
	s.wg.Go(func() {
		<-c.done
		if c.lock == nil {
			s.refuse(cmd.ID, lines.ErrNotHeld, "the acquire got no lock")
			return
		}
		switch cmd.Op {
		case lines.OpRelease:
			s.conclude(cmd.ID, c.lock.Release(c.ctx))
		case lines.OpHeld:
			s.say(&lines.Answer{ID: cmd.ID, OK: true, Held: c.lock.Err() == nil})
		case lines.OpExtend:
			if err := c.lock.Extend(context.Background(), milli(cmd.LeaseMS)); err != nil {
				s.fail(cmd.ID, err)
				return
			}
			s.say(&lines.Answer{ID: cmd.ID, OK: true, UntilMS: untilMS(c.lock)})
		}
	})
}

// untilMS is how long from now l is surely held, rounded down.
func untilMS(l *client.Lock) int64 { return time.Until(l.Until()).Milliseconds() }

func milli(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
