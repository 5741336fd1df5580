package conformance

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"holdfast/cmd/holdfast/internal/conformance/lines"
)

// What a script says to the driver.

// tell sends a command and returns its id.
func (b *bench) tell(c *lines.Command) int {
	b.lastID++
	c.ID = b.lastID
	if err := b.driver.send(c); err != nil {
		b.fail("the driver reads its commands", "%v; %s", err, b.seen())
	}
	return c.ID
}

// acquire begins an acquire without bound, changed by each of with.
func (b *bench) acquire(key string, with ...func(c *lines.Command)) int {
	c := &lines.Command{Op: lines.OpAcquire, Key: key, LeaseMS: 10_000}
	for _, w := range with {
		w(c)
	}
	return b.tell(c)
}

func lease(d time.Duration) func(c *lines.Command) {
	return func(c *lines.Command) { c.LeaseMS = d.Milliseconds() }
}

func wait(d time.Duration) func(c *lines.Command) {
	return func(c *lines.Command) { ms := d.Milliseconds(); c.WaitMS = &ms }
}

func autoExtend(c *lines.Command) { c.AutoExtend = true }

func bound(c *lines.Command) { c.Bound = true }

func (b *bench) release(lock int) int { return b.tell(&lines.Command{Op: lines.OpRelease, Lock: lock}) }

func (b *bench) extend(lock int, d time.Duration) int {
	return b.tell(&lines.Command{Op: lines.OpExtend, Lock: lock, LeaseMS: d.Milliseconds()})
}

func (b *bench) cancel(acquire int) {
	b.ok(b.tell(&lines.Command{Op: lines.OpCancel, Target: acquire}))
}

// held asks whether the client counts lock as held.
func (b *bench) held(lock int) bool {
	return b.ok(b.tell(&lines.Command{Op: lines.OpHeld, Lock: lock})).Held
}

// answer is the driver's answer to command id, or nil.
func (b *bench) answer(id int) *reply {
	b.driver.mu.Lock()
	defer b.driver.mu.Unlock()
	return b.driver.answers[id]
}

// answerWithin waits for the answer to command id.
func (b *bench) answerWithin(id int, within time.Duration) *reply {
	b.until(fmt.Sprintf("the driver's answer to command %d", id), within, func() bool {
		return b.answer(id) != nil || b.faulty()
	})
	a := b.answer(id)
	if a == nil {
		b.fail(fmt.Sprintf("the driver's answer to command %d", id), "%s", b.seen())
	}
	return a
}

// faulty says whether no more good lines are to be expected of the driver.
func (b *bench) faulty() bool {
	b.driver.mu.Lock()
	defer b.driver.mu.Unlock()
	return b.driver.fault != ""
}

// ok waits for the answer to command id, which must be a success.
func (b *bench) ok(id int) *reply {
	a := b.answerWithin(id, soon)
	b.check(a.OK, fmt.Sprintf("command %d is answered ok", id), "%s", a.describe())
	return a
}

// granted waits for acquire id to be answered with token.
func (b *bench) granted(id int, token uint64) *reply {
	a := b.ok(id)
	b.check(a.Token == token, fmt.Sprintf("acquire %d is answered with token %d", id, token), "%s", a.describe())
	return a
}

// refused waits for command id to fail with one of words.
func (b *bench) refused(id int, within time.Duration, words ...string) *reply {
	a := b.answerWithin(id, within)
	b.check(!a.OK && slices.Contains(words, a.Error), fmt.Sprintf("command %d is answered with error %q", id, words), "%s", a.describe())
	return a
}

// undecided checks that command id is not answered for d.
func (b *bench) undecided(id int, d time.Duration) {
	if b.happens(d, func() bool { return b.answer(id) != nil }) {
		b.fail(fmt.Sprintf("command %d is not answered yet", id), "%s", b.answer(id).describe())
	}
}

// lost waits for the event that lock is lost.
func (b *bench) lost(lock int, within time.Duration) *reply {
	var e *reply
	b.until(fmt.Sprintf("the event that lock %d is lost", lock), within, func() bool {
		e = b.lostEvent(lock)
		return e != nil
	})
	return e
}

// kept checks that lock is not reported as lost for d.
func (b *bench) kept(lock int, d time.Duration) {
	if b.happens(d, func() bool { return b.lostEvent(lock) != nil }) {
		b.fail(fmt.Sprintf("lock %d is not lost", lock), "%s", b.lostEvent(lock).describe())
	}
}

// lostBy checks that lock is not held after deadline, and that its holder is told.
func (b *bench) lostBy(lock int, deadline time.Time, when string) {
	if !b.happens(time.Until(deadline), func() bool { return b.lostEvent(lock) != nil }) {
		b.check(!b.held(lock), fmt.Sprintf("lock %d is lost %s", lock, when), "held is true")
		b.lost(lock, soon)
	}
}

func (b *bench) lostEvent(lock int) *reply {
	b.driver.mu.Lock()
	defer b.driver.mu.Unlock()
	for _, e := range b.driver.events {
		if e.Event == lines.EventLost && e.Lock == lock {
			return &e
		}
	}
	return nil
}

// lock acquires key and has the nodes grant it at once.
func (b *bench) lock(key string, d time.Duration, with ...func(c *lines.Command)) (id int, token uint64, r *request) {
	id = b.acquire(key, append(with, lease(d))...)
	r = b.acquireOf(key)
	token = b.grant(r, d)
	b.granted(id, token)
	return id, token, r
}

// describe shows an answer as the driver wrote it, give or take the order of fields.
func (a *reply) describe() string {
	line, err := json.Marshal(&a.Answer)
	if err != nil {
		return err.Error()
	}
	return string(line)
}
