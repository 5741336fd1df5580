package locks_test

import (
	"strings"
	"time"

	. "holdfast/internal/locks"
)

// generator produces random test steps. All choices come from pick, so a seeded PRNG, rapid or the
// fuzzer can drive it.
type generator struct {
	*harness
	profile        *profile
	pick           func(n int) int // returns a value in [0, n)
	attached       []Session       // session in each slot; 0 = free
	lastGeneration uint64          // generation number of the latest session
	keyNames       [][]byte
	recentGrants   recentValues[Command] // Key and Token of recent grants
	recentWaiters  recentValues[Command] // Session, Ref, Key and Ticket of recent waiters
}

// recentValues is a ring buffer of the last 32 values added.
type recentValues[T any] struct {
	values [32]T
	added  int
}

func (r *recentValues[T]) add(v T) {
	r.values[r.added%len(r.values)] = v
	r.added++
}

// sample returns a random value, usually one of the six newest.
func (r *recentValues[T]) sample(pick func(int) int) (v T, ok bool) {
	if r.added == 0 {
		return v, false
	}
	among := min(r.added, len(r.values))
	if pick(4) != 0 {
		among = min(among, 6)
	}
	return r.values[(r.added-1-pick(among))%len(r.values)], true
}

func newGenerator(p *profile, pick func(int) int, seen *coverage) *generator {
	const stored = MinVersion - 1 // so that the version rises in each run
	d := &generator{harness: newHarness(p.cfg, stored, seen), profile: p, pick: pick, attached: make([]Session, p.numSessions)}
	for i := range p.numKeys {
		d.keyNames = append(d.keyNames, keyName(i))
	}
	d.onEffects = d.rememberReplies
	return d
}

// keyName returns the i-th test key. The keys include long ones, and ones that differ only
// slightly.
func keyName(i int) []byte {
	name := string(rune('a'+i%26)) + strings.Repeat("/", i/26)
	switch i % 13 {
	case 5:
		name += strings.Repeat("k", 20)
	case 7:
		name += strings.Repeat("k", 200)
	case 11:
		name += strings.Repeat("k", MaxKeyLength-len(name))
	}
	return []byte(name)
}

// rememberReplies records new grants and waiters, so that later commands can refer to them.
func (gen *generator) rememberReplies(fx *Effects) {
	for i := range fx.Replies {
		r := &fx.Replies[i]
		switch r.Code {
		case Granted:
			gen.recentGrants.add(Command{Session: r.To, Key: gen.internKey(r.Key), Token: r.Token, Ticket: r.Ticket})
		case Queued:
			gen.recentWaiters.add(Command{Session: r.To, Ref: r.Ref, Key: gen.internKey(r.Key), Ticket: r.Ticket})
		}
	}
}

// internKey returns the generator's own copy of a key, which outlives the reply.
func (gen *generator) internKey(key []byte) []byte {
	for _, name := range gen.keyNames {
		if string(name) == string(key) {
			return name
		}
	}
	return nil
}

func (gen *generator) chance(percent int) bool { return percent > 0 && gen.pick(100) < percent }

func pickFrom[T any](d *generator, list []T) T { return list[d.pick(len(list))] }

// hasOverdueWait reports whether a wait has passed its deadline. The follower may then differ from
// the model, because a snapshot does not record how overdue a wait is.
func (gen *generator) hasOverdueWait() bool {
	for _, k := range gen.model.keys {
		for _, w := range k.queue {
			if w.deadline <= gen.now {
				return true
			}
		}
	}
	return false
}

// step generates one random step and runs it.
func (gen *generator) step() error {
	gen.now = gen.now.Add(pickFrom(gen, gen.profile.timeSteps))
	if gen.now < gen.model.promotionGraceEnd && gen.pick(40) == 0 {
		gen.now = gen.now.Add(2 * time.Second)
	}
	if gen.model.activating && gen.chance(30) {
		return gen.continueActivation(1 + gen.pick(3))
	}
	switch n := gen.pick(gen.profile.restartEvery); n {
	case 1:
		gen.follower.restart(gen.model.cfg, time.Duration(gen.pick(1000))*ms)
	case 2:
		if !gen.follower.loadingSnapshot && !gen.hasOverdueWait() {
			clear(gen.attached)
			return gen.promote()
		}
	case 3:
		if err := gen.stepDown(); err != nil {
			return err
		}
		gen.now = gen.now.Add(pickFrom(gen, gen.profile.timeSteps))
		return gen.activate()
	case 4:
		return gen.activate()
	case 5, 6:
		return gen.merge(gen.randomRemoteState())
	}
	if gen.model.version < MaxVersion && gen.pick(gen.profile.restartEvery) == 0 {
		return gen.raiseVersion(MaxVersion)
	}
	if gen.pick(100) == 0 {
		return gen.trimTombstones(uint64(gen.pick(10)))
	}
	slot := gen.pick(len(gen.attached))
	s := gen.attached[slot]
	switch {
	case s == 0:
		return gen.attachSlot(slot)
	case gen.chance(gen.profile.advancePercent):
		return gen.advance(pickFrom(gen, gen.profile.advanceLimits))
	case gen.chance(gen.profile.detachPercent):
		gen.attached[slot] = 0
		return gen.do(Command{Op: OpDetach, Session: s})
	}
	return gen.do(gen.randomCommand(s))
}

func (gen *generator) attachSlot(slot int) error {
	gen.lastGeneration++
	s := Session(gen.lastGeneration<<32 | uint64(slot))
	gen.attached[slot] = s
	return gen.do(Command{Op: OpAttach, Session: s, Origin: testOrigins[slot%len(testOrigins)]})
}

// testOrigins are the origins of test sessions: two for ann, one for bob, and an anonymous one.
var testOrigins = []*Origin{
	{Owner: "ann/1", Remote: "192.0.2.1:4000", Transport: "native", Identity: "ann"},
	{Owner: "ann/2", Remote: "192.0.2.2:4000", Transport: "http", Identity: "ann"},
	{Owner: "bob/1", Remote: "192.0.2.3:4000", Transport: "ws", Identity: "bob"},
	{},
}

var testValues = [][]byte{[]byte("10.0.0.1:80"), []byte("10.0.0.2:80"), []byte(strings.Repeat("v", MaxValueLength))}

// randomCommand generates a command for session s.
func (gen *generator) randomCommand(s Session) Command {
	c := Command{Session: s, Ref: uint64(gen.pick(gen.profile.numRefs)), Key: pickFrom(gen, gen.keyNames)}
	switch n := gen.pick(100); {
	case gen.chance(gen.profile.listPercent):
		gen.fillListChange(&c)
	case n < 50:
		gen.fillAcquire(&c)
		gen.maybeAddPattern(&c)
		if gen.model.cfg.KeepInheritedBound && gen.chance(50) {
			c.Epoch = gen.model.epochToken - Token(gen.pick(2))
		}
	case n < 75:
		c.Op, c.Conditional = OpRelease, gen.chance(10)
		gen.targetGrant(&c)
	case n < 83:
		c.Op, c.AtLeast, c.Final = OpExtend, gen.chance(40), gen.chance(30)
		gen.targetGrant(&c)
		c.Lease = gen.randomLease()
		if gen.chance(30) {
			c.Flags = Stay
		}
	case n < 88:
		c.Op = OpCancel
		if w, ok := gen.recentWaiters.sample(gen.pick); ok {
			c.Ref = w.Ref
			c.Session = gen.attachedOr(w.Session, s)
		}
		c.Key = nil
	case n < 90:
		c.Op = OpCancelTicket
		c.ThenRelease = gen.chance(50)
		gen.targetTicket(&c)
	case n < 92:
		c.Op = OpTicketSent
		gen.targetTicket(&c)
	case n < 94:
		c.Op = OpRemoveWaiter
		gen.targetTicket(&c)
	case n < 96:
		c.Op = OpForce
		gen.targetGrant(&c)
	default:
		c.Op = OpUndelivered
		gen.targetGrant(&c)
		if g, ok := gen.recentGrants.sample(gen.pick); ok && gen.chance(80) {
			c.Session, c.Key, c.Token = g.Session, g.Key, g.Token // the session may have detached since
		}
	}
	return c
}

// attachedOr returns s if it is attached, and other if not.
func (gen *generator) attachedOr(s, other Session) Session {
	if gen.attached[uint32(s)] == s {
		return s
	}
	return other
}

// targetGrant points c at a recent grant, occasionally with a wrong token or key.
func (gen *generator) targetGrant(c *Command) {
	g, ok := gen.recentGrants.sample(gen.pick)
	if !ok {
		return
	}
	c.Key, c.Token = g.Key, g.Token
	switch gen.pick(20) {
	case 0:
		c.Token += 8
	case 1:
		c.Key = pickFrom(gen, gen.keyNames)
	}
}

func (gen *generator) targetTicket(c *Command) {
	remembered := &gen.recentWaiters
	if gen.chance(30) {
		remembered = &gen.recentGrants
	}
	if w, ok := remembered.sample(gen.pick); ok {
		c.Key, c.Ticket = w.Key, w.Ticket
	}
	if gen.chance(30) {
		c.Origin = pickFrom(gen, testOrigins)
	}
}

func (gen *generator) randomLease() time.Duration {
	if gen.chance(gen.profile.invalidPercent) {
		return pickFrom(gen, []time.Duration{-1, gen.profile.cfg.MaxLease + ms, Never.Sub(0)})
	}
	return pickFrom(gen, gen.profile.leases)
}

func (gen *generator) fillAcquire(c *Command) {
	c.Op, c.Lease, c.Wait, c.Slots = OpAcquire, gen.randomLease(), pickFrom(gen, gen.profile.waits), pickFrom(gen, gen.profile.slots)
	for _, f := range []struct {
		flag    Flags
		percent int
	}{{Try, gen.profile.tryPercent}, {Shared, gen.profile.sharedPercent}, {Bound, gen.profile.boundPercent}, {Contended, gen.profile.contendedPercent}, {TicketUnsent, 20}} {
		if gen.chance(f.percent) {
			c.Flags |= f.flag
		}
	}
	if c.Flags&Shared != 0 && !gen.chance(gen.profile.invalidPercent) {
		c.Slots = 0
	}
	c.Weight = gen.randomWeight(c.Slots)
	c.Resize = gen.chance(gen.profile.resizePercent) && (c.Flags&Shared == 0 || gen.chance(gen.profile.invalidPercent))
	if gen.chance(15) {
		c.Value = pickFrom(gen, testValues)
	}
	if gen.chance(gen.profile.ticketPercent) {
		gen.addTicket(c)
	}
	if gen.chance(10) {
		c.Origin = pickFrom(gen, testOrigins)
	}
	if gen.chance(2) {
		c.Wait = pickFrom(gen, []time.Duration{1 << 61, 1 << 62, 1<<63 - 1}) // decades
	}
	if gen.chance(gen.profile.invalidPercent) {
		switch gen.pick(5) {
		case 4:
			c.Weight = min(max(c.Slots, 1), MaxWeight) + 1
		case 0:
			c.Key = [][]byte{nil, {}, make([]byte, MaxKeyLength+1)}[gen.pick(3)]
		case 1:
			c.Wait = -1
		case 2:
			c.Value = make([]byte, MaxValueLength+1)
		default:
			c.Flags |= Retry
			c.Ticket = Ticket{}
		}
	}
}

// randomWeight returns 0, or a valid weight for that limit.
func (gen *generator) randomWeight(limit uint16) uint16 {
	if limit < 2 || !gen.chance(gen.profile.weightPercent) {
		return 0
	}
	return uint16(1 + gen.pick(int(min(limit, MaxWeight))))
}

// addTicket gives an acquire a random ticket, or makes it a retry of a recent attempt.
func (gen *generator) addTicket(c *Command) {
	if gen.profile.numTickets == 0 {
		return
	}
	n := 1 + gen.pick(gen.profile.numTickets)
	c.Ticket = Ticket{byte(n >> 8), byte(n), 15: 1}
	if !gen.chance(gen.profile.retryPercent) {
		return
	}
	c.Flags |= Retry
	remembered := &gen.recentWaiters
	if gen.chance(40) {
		remembered = &gen.recentGrants
	}
	if w, ok := remembered.sample(gen.pick); ok && !w.Ticket.IsZero() {
		c.Key, c.Ticket = w.Key, w.Ticket
	}
}
