package fakeserver

import (
	"slices"

	"holdfast/internal/locks"
	"holdfast/wire"
)

// session is a connection as the table sees it, until the connection ends or its node steps down.
type session struct {
	id        locks.Session
	conn      *Conn
	pending   []wire.Request // unanswered acquires, oldest first
	unwritten []uint64       // tokens of the grants that have not been written to conn
	cancelID  uint32         // ID of the latest cancel; the table's reply has that of its target
}

// handle runs any request for the lock table.
func (t *Table) handle(c *Conn, r *wire.Request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessionByConn[c]
	if s == nil {
		s = &session{id: t.attach(string(c.hello.Load().Owner)), conn: c}
		t.sessionByConn[c] = s
		t.sessionByID[s.id] = s
	}
	switch r.Op {
	case wire.OpAcquire:
		s.pending = append(s.pending, *r)
	case wire.OpCancel:
		s.cancelID = r.ID
	}
	cmd := commandFor(*r)
	cmd.Session = s.id
	t.run(cmd)
}

// attach opens a session in the lock table.
func (t *Table) attach(owner string) locks.Session {
	t.lastSession++
	t.run(locks.Command{Op: locks.OpAttach, Session: t.lastSession, Origin: &locks.Origin{Owner: owner}})
	return t.lastSession
}

func (s *session) send(r *locks.Reply) {
	frame, ok := s.conn.frameFor(r)
	if !ok {
		return
	}
	switch r.Op {
	case locks.OpAcquire:
		i := slices.IndexFunc(s.pending, func(p wire.Request) bool { return p.ID == frame.ID && string(p.Key) == string(r.Key) })
		s.pending = slices.Delete(s.pending, i, i+1)
	case locks.OpCancel:
		frame.ID = s.cancelID
	}
	if r.Code == locks.Granted {
		s.unwritten = append(s.unwritten, frame.Token)
	}
	s.conn.Send(frame)
}

func (t *Table) markDelivered(c *Conn, token uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sessionByConn[c]; s != nil {
		s.unwritten = slices.DeleteFunc(s.unwritten, func(other uint64) bool { return other == token })
	}
}

// detachConn ends the session of c. If moved is set, its pending requests get a redirect first.
func (t *Table) detachConn(c *Conn, moved bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endPolls(c, moved)
	s := t.sessionByConn[c]
	if s == nil {
		return
	}
	delete(t.sessionByConn, c)
	delete(t.sessionByID, s.id)
	if moved {
		for _, r := range s.pending {
			c.redirect(&r)
		}
	}
	for more := true; more; {
		more = t.run(locks.Command{Op: locks.OpDetach, Session: s.id}).More
	}
	for _, token := range s.unwritten {
		t.run(locks.Command{Op: locks.OpUndelivered, Session: s.id, Key: []byte(t.keyByToken[token]), Token: locks.Token(token)})
	}
}
