package locks

// A relay that stalls can pass on an acquire long after its client has given up that connection,
// repeated the request elsewhere and released the lock. The ticket has no claim by then, so the copy
// would be granted. The relay would accept the response, and a grant that was sent cannot be
// withdrawn, because a client may disconnect and still rely on it. So the table has to recognize the
// copy before it grants the key. It remembers the highest Command.Attempt of each ticket that was
// sent with Retry, and a request whose number is not higher is late.

// FirstAttempt is the lowest Command.Attempt. An unnumbered request with Retry is recorded as such.
const FirstAttempt = 1

// LatePolicy says what happens to a late acquire whose ticket has no claim.
type LatePolicy uint8

const (
	RefuseLate      LatePolicy = iota // it is refused
	RefuseLateGrant                   // it is refused only if it would be granted immediately
	MarkLateGrant                     // it is served, and an immediate grant has Reply.Late
)

func (c *Command) refuseAsLate(fx *Effects) {
	r := c.reply(Cancelled, fx)
	r.Replaced, r.Late = true, true
}

// maxAttempts is the number of tickets in one generation of an attemptLog, about 2 MB.
const maxAttempts = 1 << 16

// attemptLog maps the hash of a key and a ticket to the highest attempt, for at least the last
// maxAttempts tickets. It is local to the node: losing it only lets a late copy take a key.
type attemptLog struct{ newer, older map[uint64]uint64 }

func (l *attemptLog) highest(hash uint64) uint64 { return max(l.newer[hash], l.older[hash]) }

func (l *attemptLog) set(hash, attempt uint64) {
	if l.newer == nil || len(l.newer) == maxAttempts {
		l.newer, l.older = map[uint64]uint64{}, l.newer
	}
	l.newer[hash] = attempt
}

// recordAttempt records an acquire whose key is hashed, and reports whether it is late.
func (t *Table) recordAttempt(c *Command) (late bool) {
	l, retry := &t.attempts, c.Flags&Retry != 0
	if c.Ticket.IsZero() || !retry && l.newer == nil {
		return false
	}
	hash := hashAttempt(t.cfg.Seed, c.hash, c.Ticket)
	highest := l.highest(hash)
	switch {
	case retry:
		l.set(hash, max(highest, c.Attempt, FirstAttempt))
	case highest == FirstAttempt: // a client without numbers may reuse its ticket, so only one request is late
		delete(l.newer, hash)
		delete(l.older, hash)
	}
	return c.Attempt != 0 && c.Attempt <= highest
}
