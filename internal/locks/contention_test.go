package locks

import (
	"slices"
	"testing"
	"time"

	"holdfast/internal/test/testseed"
)

// job is a holder in a pool.
type job struct {
	weight   uint16
	deaf     bool          // it has not asked for notices
	saving   time.Duration // from its first notice to its release
	token    Token
	told     bool
	leavesAt Time
}

// stubborn is the saving time of a job that ignores notices.
const stubborn = 10 * time.Hour

// pool simulates the jobs on one semaphore, and checks the pace of the notices.
type workerGroup struct {
	t       *testing.T
	table   *Table
	fx      Effects
	now     Time
	slots   uint16
	jobs    []*job    // those that still hold
	waiters []Command // those that still wait
	served  int       // slots granted to waiters
	told    int       // jobs that have had a notice
	spareAt Time      // of the last notice that the waiters did not need
}

func newWorkerGroup(t *testing.T, slots uint16, jobs []job) *workerGroup {
	p := &workerGroup{t: t, table: New(DefaultConfig()), slots: slots}
	p.table.Activate(0, 0, &p.fx)
	p.table.RaiseVersion(0, MaxVersion, &p.fx)
	p.do(OpAttach, Command{Origin: new(Origin)})
	for _, j := range jobs {
		j.weight = max(j.weight, 1)
		c := Command{Slots: slots, Weight: j.weight}
		if !j.deaf {
			c.Flags = Contended
		}
		p.do(OpAcquire, c)
		j.token, j.leavesAt = p.fx.Replies[0].Token, Never
		p.jobs = append(p.jobs, &j)
	}
	return p
}

func (p *workerGroup) do(op Op, c Command) {
	c.Op, c.Session, c.Key, c.Lease = op, 1, []byte("pool"), stubborn
	p.fx.Reset()
	p.table.Do(p.now, &c, &p.fx)
}

func (p *workerGroup) enqueue(waiters ...Command) {
	for _, c := range waiters {
		p.waiters = append(p.waiters, c)
		p.do(OpAcquire, c)
		p.readReplies()
	}
}

// readReplies returns the number of jobs that the last step told for the first time.
func (p *workerGroup) readReplies() (told int) {
	pushes := 0
	for _, r := range p.fx.Replies {
		switch r.Code {
		case Granted:
			p.served += p.waiters[0].permit().weight()
			p.waiters = p.waiters[1:]
		case ContendedPush:
			pushes++
			j := p.jobs[slices.IndexFunc(p.jobs, func(j *job) bool { return j.token == r.Token })]
			if !j.told {
				j.told, j.leavesAt = true, p.now.Add(j.saving)
				told++
			}
		}
	}
	if pushes > maxNotified {
		p.t.Fatalf("%d notices in one step", pushes)
	}
	p.told += told
	return told
}

// enoughAreTold reports whether all waiters would fit if every job that was told had left.
func (p *workerGroup) enoughAreTold() bool {
	used, limit := p.served, p.slots
	for _, j := range p.jobs {
		if !j.told {
			used += int(j.weight)
		}
	}
	for _, c := range p.waiters {
		used, limit = used+c.permit().weight(), min(limit, c.Slots)
	}
	return used <= int(limit)
}

// runUntil lets jobs leave and timers fire.
func (p *workerGroup) runUntil(end time.Duration) {
	for {
		next, leaving := p.table.NextDeadline(), -1
		for i, j := range p.jobs {
			if j.leavesAt < next {
				next, leaving = j.leavesAt, i
			}
		}
		if next > Time(end) {
			return
		}
		p.now = next
		if leaving >= 0 {
			p.do(OpRelease, Command{Token: p.jobs[leaving].token})
			p.jobs = slices.Delete(p.jobs, leaving, leaving+1)
		} else {
			p.fx.Reset()
			p.table.Advance(p.now, 0, &p.fx)
		}
		p.checkPace(leaving < 0)
	}
}

func (p *workerGroup) checkPace(byTimer bool) {
	enough := p.enoughAreTold()
	told := p.readReplies()
	moreToTell := slices.ContainsFunc(p.jobs, func(j *job) bool { return !j.told && !j.deaf })
	switch {
	case enough && told > 0:
		if told > 1 || p.now.Sub(p.spareAt) < noticeInterval {
			p.t.Fatalf("at %v, %d more were told although enough knew", p.now.Sub(0), told)
		}
		p.spareAt = p.now
	case !enough && moreToTell && (told == 0 || (byTimer && told < maxNotified)):
		p.t.Fatalf("at %v, only %d more were told although too few knew", p.now.Sub(0), told)
	}
}

// A waiter gets its key although some holders never yield, whether or not they have asked for notices.
// A small request does not make everybody yield.
func TestNoticesReachEnoughHolders(t *testing.T) {
	const slots = 100
	one := Command{Slots: slots}
	for name, tt := range map[string]struct {
		deaf, stubborn int // the first holders
		saving         time.Duration
		waiters        []Command
		within         time.Duration
		told           int
	}{
		"a weight":                 {deaf: 1, waiters: []Command{{Slots: slots, Weight: 99}}, told: 99},
		"a resize":                 {deaf: 1, waiters: []Command{{Slots: 2, Resize: true}}, told: 99},
		"a resize, and one stays":  {stubborn: 1, waiters: []Command{{Slots: 2, Resize: true}}, within: noticeInterval, told: slots},
		"a larger limit":           {waiters: []Command{{Slots: 2 * slots, Resize: true, Weight: 30}}, told: 30},
		"behind a light waiter":    {deaf: 1, waiters: []Command{one, {Slots: slots, Weight: 90}}, told: 91},
		"most have not asked":      {deaf: 99, waiters: []Command{one}, told: 1},
		"whole batches stay":       {stubborn: 40, waiters: []Command{{Slots: slots, Weight: 60}}, within: 42 * noticeInterval, told: slots},
		"few slots for a few jobs": {waiters: []Command{one, one, one}, told: maxNotified},
		"jobs that save slowly":    {saving: 23 * time.Second, waiters: []Command{one}, within: 23 * time.Second, told: maxNotified + 4},
	} {
		t.Run(name, func(t *testing.T) {
			p := newWorkerGroup(t, slots, slices.Concat(
				slices.Repeat([]job{{deaf: true}}, tt.deaf),
				slices.Repeat([]job{{saving: stubborn}}, tt.stubborn),
				slices.Repeat([]job{{saving: tt.saving}}, slots-tt.deaf-tt.stubborn)))
			p.enqueue(tt.waiters...)
			p.runUntil(tt.within)
			waiting := len(p.waiters)
			p.runUntil(time.Hour)
			if waiting > 0 || p.told != tt.told {
				t.Errorf("%d waited too long, and %d holders were told; want %d", waiting, p.told, tt.told)
			}
		})
	}
}

func TestNoticesGoOnAfterTheNextHolderEndsByItself(t *testing.T) {
	jobs := slices.Concat(slices.Repeat([]job{{saving: stubborn}}, maxNotified), make([]job, 4))
	p := newWorkerGroup(t, 20, jobs)
	p.jobs[maxNotified].leavesAt = 1
	p.enqueue(Command{Slots: 20, Weight: 2})
	p.runUntil(noticeInterval)
	if len(p.waiters) > 0 {
		t.Errorf("the notices ended after %d holders", p.told)
	}
}

// A later waiter is announced to the oldest holders. The round goes on behind them, and counts each once.
func TestNoticesForALaterWaiter(t *testing.T) {
	p := newWorkerGroup(t, 100, slices.Concat(make([]job, 8), slices.Repeat([]job{{saving: stubborn}}, 92)))
	p.enqueue(Command{Slots: 100, Weight: 10})
	p.runUntil(0)
	p.enqueue(Command{Slots: 100, Weight: 15})
	p.runUntil(2 * noticeInterval)
	if want := 8 + 2*maxNotified + 1; p.told != want {
		t.Errorf("%d holders were told, want %d", p.told, want)
	}
}

// A later waiter for which enough have been told is announced only to those.
func TestNoticesForALaterLightWaiter(t *testing.T) {
	p := newWorkerGroup(t, 100, slices.Concat(make([]job, 8), slices.Repeat([]job{{saving: time.Minute}}, 92)))
	p.enqueue(Command{Slots: 100, Weight: 10})
	p.runUntil(0)
	p.enqueue(Command{Slots: 100})
	if pushes := len(p.fx.Replies) - 1; p.told != maxNotified || pushes != 8 {
		t.Errorf("%d holders were told, want %d; %d heard of the later waiter, want 8", p.told, maxNotified, pushes)
	}
}

// Neither a waiter that has left nor the holders that were told of it count for the next one.
func TestNoticesAfterAWaiterHasLeft(t *testing.T) {
	p := newWorkerGroup(t, 100, slices.Repeat([]job{{saving: stubborn}}, 100))
	p.enqueue(Command{Slots: 100, Weight: 90, Ref: 1})
	p.runUntil(2 * noticeInterval)
	p.do(OpCancel, Command{Ref: 1})
	p.waiters, p.told = nil, 0
	for _, j := range p.jobs {
		j.told = false
	}
	p.enqueue(Command{Slots: 100, Weight: 20})
	p.runUntil(4 * noticeInterval)
	if want := 2*maxNotified + 1; p.told != want {
		t.Errorf("%d holders were told, want %d", p.told, want)
	}
}

// The waiters ask for no more than the jobs that yield can free, so all must be served.
func TestNoticesInRandomPools(t *testing.T) {
	random := testseed.Rand(t)
	for range 300 {
		jobs := make([]job, 20+random.IntN(100))
		slots, kept := random.IntN(3), 0
		heaviest, oneIn := 1+random.IntN(3), 3+random.IntN(30)
		for i := range jobs {
			j := &jobs[i]
			j.weight, j.saving = uint16(1+random.IntN(heaviest)), time.Duration(random.IntN(40))*time.Second
			slots += int(j.weight)
			if i >= 4 && random.IntN(oneIn) == 0 {
				j.deaf, j.saving = random.IntN(2) == 0, stubborn
				kept += int(j.weight)
			}
		}
		p := newWorkerGroup(t, uint16(slots), jobs)
		for range 5 {
			p.jobs[random.IntN(len(jobs))].leavesAt = Time(random.Int64N(int64(time.Minute)))
		}
		waiters := random.IntN(4)
		if waiters == 0 {
			p.enqueue(Command{Slots: uint16(kept + 1 + random.IntN(4)), Resize: true})
		}
		for range waiters {
			most := min((slots-kept)/waiters, 1<<random.IntN(9))
			p.enqueue(Command{Slots: p.slots, Weight: uint16(1 + random.IntN(most))})
		}
		p.runUntil(time.Hour)
		if len(p.waiters) > 0 {
			t.Fatalf("%d still wait after %d of %d holders were told", len(p.waiters), p.told, len(jobs))
		}
	}
}
