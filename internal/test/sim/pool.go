package sim

import (
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/internal/locks"
)

// This file has the workload of a pool, and checks invariant 11 in both modes. It sees only the
// replies to its clients.

const poolKey = "pool"

var (
	poolNames    = []string{"a1", "a2", "b1"}
	poolPatterns = []string{"*", "*", "a*", "a1", "b1"}
)

// lab is one operator who changes a pool's list, and jobs that use its resources.
type lab struct {
	world     *world
	rand      *rand.Rand
	isStrict  bool        // nothing that was answered may be lost
	hasEnded  func() bool // no new request may begin
	target    *process
	inFlight  int
	tickets   uint64
	grants    int
	resources map[string]*labResource
}

// labResource is what the answers so far say about one name.
type labResource struct {
	isListed, isDisabled bool
	blockedSince         time.Duration // since when it may not be granted; never if it may
	heldUntil            time.Duration
	lastToken            locks.Token

	// hasUnansweredTry means that a crashed node may bring a second copy of the last change to a merge, where
	// it would beat a later enable or remove. So the operator makes none.
	hasUnansweredTry bool
}

const never = time.Duration(locks.Never)

// startLab adds the workload to some seeds. It has its own random source, so the others keep their histories.
func (w *world) startLab(seed uint64, isStrict bool, hasEnded func() bool) {
	if !slices.Contains([]uint64{1, 2, 3}, seed%7) {
		return
	}
	l := &lab{world: w, rand: rand.New(rand.NewPCG(seed, 11)), isStrict: isStrict, hasEnded: hasEnded, target: w.nodes[0], resources: map[string]*labResource{}}
	w.lab = l
	for _, name := range poolNames {
		l.resources[name] = new(labResource)
		l.later(l.runJob)
	}
	l.later(l.changeList)
}

func (l *lab) later(do func()) {
	l.world.after(time.Duration(l.rand.IntN(300))*time.Millisecond, func() {
		if !l.hasEnded() {
			do()
		}
	})
}

func (l *lab) expect(ok bool, format string, args ...any) {
	if l.isStrict && !ok {
		l.world.checker.fail(format, args...)
	}
}

// labSink receives the replies of one try.
type labSink func(r *locks.Reply)

func (s labSink) Push(r *locks.Reply) { s(r) }

// send repeats cmd until a node answers it. It moves on only after a redirect or a crash, so no earlier
// try is still on its way.
func (l *lab) send(cmd locks.Command, done func(r *locks.Reply)) {
	cmd.Key = []byte(poolKey)
	p, isOver := l.target, false
	bootID, wasUp := p.bootID, p.up
	finish := func(r locks.Reply) {
		if isOver {
			return
		}
		isOver = true
		l.inFlight--
		l.world.log("n%d answers %v %s%v of the pool: %v %s token %d", p.rank, cmd.Op, cmd.Resource, cmd.Resources, r.Code, r.Resource, r.Token)
		if r.Code != locks.Moved && r.Code != locks.Cancelled {
			done(&r)
			return
		}
		if mayReturn := r.InDoubt && l.world.mode == l.world.checker; mayReturn && (cmd.Op == locks.OpAddResources || cmd.Op == locks.OpDisable) {
			l.resources[cmd.Resources[0]].hasUnansweredTry = true
		}
		l.target = l.world.nodes[l.rand.IntN(len(l.world.nodes))]
		l.send(cmd, done)
	}
	var watch func()
	watch = func() {
		if !p.isRunning(bootID) {
			finish(locks.Reply{Code: locks.Moved, InDoubt: wasUp})
		} else if !isOver {
			l.world.after(100*time.Millisecond, watch)
		}
	}
	l.inFlight++
	l.world.after(20*time.Millisecond, watch)
	p.runRequest(func() {
		var closeSession func()
		session := p.node.Open(locks.Origin{Owner: "lab"}, labSink(func(r *locks.Reply) {
			if c := l.world.checker; c.repliesNeedCopy && r.Code != locks.Moved {
				c.markSingleCopy(p)
			}
			if reply := *r; r.Op != 0 && r.Code != locks.Queued {
				l.world.after(10*time.Millisecond, func() {
					finish(reply)
					if p.isRunning(bootID) {
						p.runRequest(closeSession)
					}
				})
			}
		}))
		closeSession = session.Abandon
		session.Submit([]locks.Command{cmd}, func() {})
	})
}

// runJob acquires a resource, checks the grant, and releases it.
func (l *lab) runJob() {
	const lease, hold = 3 * time.Second, 200 * time.Millisecond
	pattern, began := poolPatterns[l.rand.IntN(len(poolPatterns))], l.world.now
	cmd := locks.Command{Op: locks.OpAcquire, Resource: []byte(pattern), Lease: lease, Wait: time.Second, Ticket: locks.Ticket{'l'}}
	l.tickets++
	binary.BigEndian.PutUint64(cmd.Ticket[8:], l.tickets)
	l.send(cmd, func(grant *locks.Reply) {
		if grant.Code != locks.Granted || grant.Lease < 2*hold {
			l.later(l.runJob)
			return
		}
		name := grant.Resource
		if !locks.Matches(pattern, name) || l.resources[name] == nil {
			l.world.checker.fail("the pattern %s got the resource %q", pattern, name)
			return
		}
		r := l.resources[name]
		l.expect(r.heldUntil <= l.world.now, "resource %s has two holders: tokens %d and %d", name, r.lastToken, grant.Token)
		l.expect(r.lastToken < grant.Token, "the token of resource %s fell from %d to %d", name, r.lastToken, grant.Token)
		l.expect(began <= r.blockedSince, "resource %s was granted with token %d while it was disabled or removed", name, grant.Token)
		r.heldUntil, r.lastToken = l.world.now+hold, grant.Token
		l.grants++
		l.world.after(hold, func() {
			l.send(locks.Command{Op: locks.OpRelease, Token: grant.Token}, func(*locks.Reply) { l.later(l.runJob) })
		})
	})
}

// changeList makes one change, and checks its reply against the earlier ones.
func (l *lab) changeList() {
	name := poolNames[l.rand.IntN(len(poolNames))]
	r := l.resources[name]
	cmd := locks.Command{Op: locks.OpDisable, Resource: []byte(name), Resources: []string{name}, Value: []byte("broken")}
	switch {
	case r.hasUnansweredTry:
		l.later(l.changeList)
		return
	case !r.isListed:
		cmd.Op, r.blockedSince = locks.OpAddResources, never
	case l.rand.IntN(6) == 0:
		cmd.Op = locks.OpRemoveResources
	case r.isDisabled:
		cmd.Op, cmd.FindOnly = locks.OpEnable, true
		r.blockedSince = never
	}
	var handle func(reply *locks.Reply)
	handle = func(reply *locks.Reply) {
		isUnknown := reply.Code == locks.NoSuchResource || reply.Code == locks.NotPool
		switch {
		case reply.Code == locks.StillDisabled:
			cmd.Token, cmd.FindOnly = reply.Token, false
			l.send(cmd, handle)
			return
		case reply.Code == locks.UpgradeNeeded:
		case cmd.Op == locks.OpRemoveResources || isUnknown: // an earlier try may have removed it
			l.expect(cmd.Op == locks.OpRemoveResources, "the acknowledged add of resource %s was lost", name)
			r.isListed, r.isDisabled = false, false
			r.blockedSince = min(r.blockedSince, l.world.now)
		default:
			l.expect(!cmd.FindOnly, "the acknowledged disable of resource %s was lost", name)
			r.isListed, r.isDisabled = true, cmd.Op == locks.OpDisable
			if r.isDisabled {
				r.blockedSince = l.world.now
			}
		}
		l.later(l.changeList)
	}
	l.send(cmd, handle)
}

// checkFinalList lets the last requests end, and compares the list of each serving node with the answers.
func (l *lab) checkFinalList() {
	if l == nil {
		return
	}
	for end := l.world.now + 10*time.Second; l.inFlight > 0 && l.world.now < end; {
		l.world.run(100 * time.Millisecond)
	}
	l.expect(l.inFlight == 0, "a request of the pool was never answered")
	want := map[string]bool{}
	for name, r := range l.resources {
		if r.isListed {
			want[name] = r.isDisabled
		}
	}
	for _, p := range l.world.nodes {
		if !p.up || !p.node.Active().Here {
			continue
		}
		got := map[string]bool{}
		for _, r := range p.table.View(p.now(), []byte(poolKey), 0, 0).Resources {
			if r.Reason != "removed" {
				got[r.Name] = r.Reason != ""
			}
		}
		l.expect(maps.Equal(got, want), "n%d ends with the resources %v (true = disabled), but the answers say %v", p.rank, got, want)
	}
}
