package locks_test

import (
	"time"

	. "holdfast/internal/locks"
)

// profile is a distribution of random steps. Each profile stresses one area, because a uniform
// mixture rarely reaches deep states.
type profile struct {
	name             string
	cfg              Config
	numKeys          int
	numSessions      int
	numTickets       int // number of distinct tickets; 0 = no tickets
	numRefs          int
	timeSteps        []time.Duration // time between steps, picked uniformly
	leases           []time.Duration
	waits            []time.Duration
	slots            []uint16
	sharedPercent    int // of acquires, like the next seven
	weightPercent    int // of those with several slots
	resizePercent    int
	tryPercent       int
	retryPercent     int
	boundPercent     int
	contendedPercent int
	ticketPercent    int
	listPercent      int   // of commands that change a pool; a profile with them must reach no limit
	invalidPercent   int   // chance of an invalid argument
	detachPercent    int   // of steps
	advancePercent   int   // of steps that call Advance
	advanceLimits    []int // values for the limit argument of Advance
	fullDiskEvery    int   // see harness
	restartEvery     int   // mean steps between follower restarts, and likewise promotions, step-downs, merges and upgrades
}

const ms = time.Millisecond

// baseProfile returns the profile that all others modify.
func baseProfile() profile {
	return profile{
		cfg: Config{
			KeepTombstones: true, Rank: 3, Seed: 1, ClockAtZero: 1000, DefaultLease: 20 * ms, MaxLease: 100 * ms, ReattachGrace: 7 * ms,
			MaxKeys: 1000, MaxKeyBytes: 1 << 20, MaxAllHolders: 10_000, MaxOwnerBytes: 1 << 20, MaxWaiters: 1000, MaxWaitersPerKey: 200, MaxPending: 100,
		},
		numKeys: 8, numSessions: 12, numTickets: 40, numRefs: 5,
		timeSteps:     []time.Duration{0, 0, 1, 300, ms / 2, ms, 3 * ms},
		leases:        []time.Duration{0, ms, 5 * ms, 10 * ms, 30 * ms, 100 * ms},
		waits:         []time.Duration{0, 0, 1, ms, 5 * ms, 20 * ms},
		slots:         []uint16{0, 0, 0, 1, 1, 1, 2, 3},
		sharedPercent: 30, tryPercent: 10, retryPercent: 30, boundPercent: 25, contendedPercent: 30, ticketPercent: 60, invalidPercent: 2,
		detachPercent: 4, advancePercent: 10, advanceLimits: []int{0, 0, 1, 2, 5}, restartEvery: 3000,
		resizePercent: 10, weightPercent: 25,
	}
}

// newProfile returns the base profile with a name and changes.
func newProfile(name string, change func(p *profile)) profile {
	p := baseProfile()
	p.name = name
	change(&p)
	return p
}

var profiles = []profile{
	newProfile("ordinary", func(p *profile) {}),
	newProfile("one key, long queue", func(p *profile) {
		p.numKeys, p.numSessions, p.numTickets = 1, 60, 300
		p.waits = []time.Duration{0, 0, 20 * ms, 200 * ms}
		p.timeSteps = []time.Duration{0, 0, 0, 1, ms / 4}
		p.tryPercent, p.slots = 2, []uint16{0, 1}
	}),
	newProfile("snapshots of crowded keys", func(p *profile) {
		p.numKeys, p.numSessions, p.numTickets, p.ticketPercent, p.restartEvery = 2, 60, 60, 90, 60
		p.waits = []time.Duration{0, 0, 20 * ms, 200 * ms}
		p.timeSteps = []time.Duration{0, 0, 0, 1, ms / 4}
		p.tryPercent, p.sharedPercent, p.slots = 2, 60, []uint16{0, 1}
	}),
	newProfile("exclusive only", func(p *profile) {
		p.numKeys, p.sharedPercent, p.slots = 3, 0, []uint16{0, 1}
	}),
	newProfile("many keys", func(p *profile) {
		p.numKeys, p.numSessions, p.numTickets, p.advancePercent = 150, 20, 400, 5
	}),
	newProfile("no tickets", func(p *profile) { p.numTickets, p.numKeys = 0, 3 }),
	newProfile("tiny grace", func(p *profile) {
		p.cfg.ReattachGrace, p.detachPercent, p.boundPercent = ms, 20, 50
	}),
	newProfile("no grace at all", func(p *profile) { p.cfg.ReattachGrace, p.detachPercent = 0, 15 }),
	newProfile("ties at one instant", func(p *profile) {
		p.cfg.ReattachGrace, p.cfg.DefaultLease, p.detachPercent = 2*ms, 2*ms, 12
		p.timeSteps = []time.Duration{0, 0, 0, 0, 0, ms, 2 * ms}
		p.leases = []time.Duration{0, ms, 2 * ms, 4 * ms}
		p.waits = []time.Duration{0, ms, 2 * ms, 4 * ms}
	}),
	newProfile("semaphores", func(p *profile) {
		p.numKeys, p.slots, p.sharedPercent = 3, []uint16{3, 3, 3, 3, 4, 0}, 3
	}),
	newProfile("resized semaphores", func(p *profile) {
		p.numKeys, p.slots, p.sharedPercent, p.resizePercent, p.restartEvery = 2, []uint16{1, 2, 4, 4, 4, 8, 8, 8}, 3, 70, 80
	}),
	newProfile("large semaphores", func(p *profile) {
		p.numKeys, p.slots, p.sharedPercent, p.resizePercent, p.numTickets = 1, []uint16{70, 130}, 0, 90, 5000
		p.weightPercent = 0 // or a few holders would fill it
		p.timeSteps, p.leases, p.boundPercent = []time.Duration{0, 0, 1, ms / 4}, []time.Duration{30 * ms, 100 * ms}, 0
	}),
	newProfile("weights", func(p *profile) {
		p.numKeys, p.slots, p.sharedPercent, p.resizePercent, p.weightPercent = 2, []uint16{3, 5, 8, 8, 8, 8}, 3, 70, 60
		p.numTickets, p.ticketPercent, p.restartEvery = 200, 85, 40
	}),
	newProfile("large weights", func(p *profile) {
		p.numKeys, p.slots, p.sharedPercent, p.resizePercent, p.weightPercent = 1, []uint16{300, 700}, 0, 90, 60
		p.restartEvery = 100
	}),
	newProfile("shared", func(p *profile) {
		p.numKeys, p.sharedPercent, p.slots = 2, 75, []uint16{0, 1}
		p.waits = []time.Duration{0, ms, 5 * ms}
	}),
	newProfile("limits of keys", func(p *profile) {
		p.numKeys, p.cfg.MaxKeys, p.cfg.MaxKeyBytes = 12, 5, 24
	}),
	newProfile("limit of holders", func(p *profile) {
		p.numKeys, p.sharedPercent, p.cfg.MaxAllHolders = 4, 60, 4
	}),
	newProfile("limit of owners", func(p *profile) {
		p.numSessions, p.cfg.MaxOwnerBytes = 2, 1000
	}),
	newProfile("full disk", func(p *profile) { p.fullDiskEvery = 2 }),
	newProfile("limits of waiters", func(p *profile) {
		p.numKeys, p.numSessions, p.slots, p.sharedPercent = 4, 4, []uint16{0, 1}, 10
		p.cfg.MaxWaiters, p.cfg.MaxWaitersPerKey, p.cfg.MaxPending = 7, 4, 3
		p.waits = []time.Duration{0, 0, 0, 10 * ms}
		p.leases = []time.Duration{5 * ms, 100 * ms}
	}),
	newProfile("limits after a promotion", func(p *profile) {
		p.numKeys, p.restartEvery = 40, 60
		p.cfg.MaxWaiters, p.cfg.MaxLease = 3, time.Hour
		p.waits = []time.Duration{0, 0, 0, 10 * ms}
		p.leases = []time.Duration{time.Minute}
	}),
	newProfile("limited sweeps", func(p *profile) {
		p.numKeys, p.advancePercent, p.advanceLimits, p.restartEvery = 16, 1, []int{1}, 200
		p.cfg.MaxSweep, p.cfg.MaxKeys, p.cfg.MaxAllHolders, p.cfg.MaxWaiters, p.cfg.MaxWaitersPerKey = 3, 12, 14, 4, 1
		p.timeSteps = []time.Duration{0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 8 * ms}
	}),
	newProfile("sweeps during activation", func(p *profile) {
		p.numKeys, p.advancePercent, p.advanceLimits, p.restartEvery = 5, 1, []int{1}, 25
		p.cfg.MaxSweep, p.cfg.MaxKeys, p.cfg.MaxAllHolders, p.cfg.MaxWaiters, p.cfg.MaxWaitersPerKey = 1, 3, 3, 3, 2
		p.timeSteps = []time.Duration{0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, ms, 8 * ms, 2100 * ms}
	}),
	newProfile("late sweeps", func(p *profile) {
		p.advancePercent, p.advanceLimits = 1, []int{1, 2, 3}
		p.timeSteps = []time.Duration{0, ms, 10 * ms}
	}),
	newProfile("storm of ends", func(p *profile) {
		p.numKeys, p.numSessions, p.advancePercent, p.advanceLimits = 60, 30, 40, []int{1, 2, 3}
		p.timeSteps = []time.Duration{0, 0, 0, 0, 0, 0, 0, 0, 40 * ms}
		p.leases = []time.Duration{ms, 5 * ms}
	}),
	newProfile("many epochs", func(p *profile) {
		p.restartEvery, p.detachPercent, p.advancePercent = 60, 10, 5
	}),
	newProfile("inherited bound grants are kept", func(p *profile) {
		p.cfg.KeepInheritedBound, p.restartEvery, p.boundPercent = true, 60, 60
	}),
	newProfile("inherited bound grants are confirmed", func(p *profile) {
		p.cfg.KeepInheritedBound, p.cfg.MaxLease = true, time.Minute
		p.restartEvery, p.boundPercent, p.detachPercent, p.numKeys = 60, 80, 15, 3
		p.timeSteps, p.leases = []time.Duration{0, 0, ms, 50 * ms, 400 * ms}, []time.Duration{5 * time.Second}
	}),
	newProfile("bound grants are repeated in several epochs", func(p *profile) {
		p.cfg.KeepInheritedBound, p.cfg.MaxLease, p.leases = true, time.Hour, []time.Duration{time.Minute}
		p.restartEvery, p.boundPercent, p.numKeys, p.numTickets, p.ticketPercent = 30, 100, 1, 3, 100
		p.sharedPercent, p.slots = 100, []uint16{0}
	}),
	newProfile("promotions within the grace", func(p *profile) {
		p.restartEvery, p.waits = 20, []time.Duration{0}
		p.timeSteps = []time.Duration{0, 0, ms, 50 * ms, 400 * ms}
	}),
	newProfile("owner only", func(p *profile) { p.cfg.OwnerOnly, p.restartEvery = true, 60 }),
	newProfile("many merges", func(p *profile) {
		p.restartEvery, p.numKeys = 30, 5
	}),
	newProfile("pools", func(p *profile) { p.numKeys, p.listPercent = 2, 10 }),
	newProfile("pools with long queues", func(p *profile) {
		p.numKeys, p.listPercent, p.numSessions, p.numTickets, p.restartEvery = 1, 4, 40, 300, 150
		p.timeSteps, p.waits = []time.Duration{0, 0, 0, 1, ms / 4}, []time.Duration{0, 0, 5 * ms, 200 * ms}
	}),
	newProfile("pools in merges and failovers", func(p *profile) { p.numKeys, p.listPercent, p.restartEvery = 3, 15, 25 }),
	newProfile("tokens outrun the clock", func(p *profile) {
		p.cfg.ClockAtZero, p.cfg.Rank = 0, 7
		p.timeSteps = []time.Duration{0, 0, 0, 1, 499, 500, 1001}
		p.leases = []time.Duration{ms}
	}),
}
