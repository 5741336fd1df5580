package sim

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks"
	"holdfast/internal/replica"
)

// Each script starts with n0 active and all three in sync. Its steps are separated by semicolons:
//
//	stop N, crash N, start N   for each digit of N
//	pause N, resume N          likewise
//	wipe N                     delete those journals
//	strand                     n0 crashes with an event that only its journal has
//	grant                      the active node grants a new key
//	slow D                     set that latency from the next fetch or offer on
//	promote                    advance the clock until a node is active
//	run D                      advance the clock
//	safe D                     the same, and no node that lacks a grant may serve meanwhile
//	waits N                    no node is active, and these say that they wait
//	misses N                   one node is active, and says that it waits for this one
//	serves                     one node is active, and has every grant
//	forgot                     one node is active, and lacks a grant
func TestRestartOfAllNodes(t *testing.T) {
	const stopInOrder = "stop 0; grant; stop 1; grant; stop 2; "
	const onlyN1Knows = "strand; run 2s; crash 2; grant; crash 1; "
	for name, script := range map[string]string{
		"the first node waits for all":          stopInOrder + "start 0; run 50s; waits 0; start 12; run 1s; serves",
		"two wait for the third":                stopInOrder + "start 0; run 10s; start 1; run 40s; waits 01; start 2; run 1s; serves",
		"the wait ends":                         stopInOrder + "start 0; run 59s; waits 0; run 2s; forgot",
		"it ends with that of the first":        stopInOrder + "start 1; run 50s; start 0; run 9s; waits 01; run 2s; forgot",
		"a peer that leaves again is awaited":   "crash 2; stop 0; grant; crash 1; start 01; run 5s; crash 1; run 2s; start 2; run 5s; waits 02",
		"a large state is fetched":              "crash 2; stop 0; grant; stop 1; start 01; run 5s; slow 600ms; start 2; safe 30s; serves",
		"also when the wait has ended":          "crash 2; stop 0; grant; stop 1; slow 600ms; start 01; safe 90s; serves",
		"a diverged state is awaited":           "strand; run 2s; grant; crash 12; slow 400ms; start 012; safe 30s",
		"one offer covers an equal state":       "strand; run 2s; grant; crash 12; start 012; promote; pause 2; run 200ms; resume 2; safe 2s; grant",
		"even that of a peer that has failed":   "strand; run 2s; grant; crash 12; start 012; promote; crash 1; safe 1s; grant",
		"a peer that fails to offer is awaited": onlyN1Knows + "start 012; promote; crash 1; safe 30s; misses 1; slow 100ms; start 1; safe 5s; serves",
		"that wait ends too":                    onlyN1Knows + "start 012; promote; crash 1; safe 57s; run 2s; grant; forgot",
		"all crash":                             "crash 0; grant; crash 12; start 0; run 30s; waits 0; start 12; run 1s; serves",
		"the last node serves alone":            stopInOrder + "start 2; run 3s; serves",
		"also after a crash":                    "stop 0; stop 1; grant; crash 2; start 2; run 3s; serves",
		"and after every restart":               stopInOrder + "start 2; run 3s; grant; stop 2; start 2; run 3s; serves",
		"another serves from its journal":       stopInOrder + "start 02; run 3s; serves",
		"it is no longer last once one is back": stopInOrder + "start 02; run 3s; stop 2; grant; crash 0; start 2; run 30s; waits 2",
		"nor when that one has gone again":      stopInOrder + "start 02; run 3s; crash 0; crash 2; start 2; run 30s; waits 2",
		"a crashed peer has not shut down":      "crash 0; stop 1; stop 2; start 2; run 30s; waits 2",
		"nodes that stop together all wait":     "stop 012; start 1; run 30s; waits 1",
		"an empty node does not wait":           stopInOrder + "wipe 0; start 0; run 3s; forgot",
		"unless it would fetch an old journal":  stopInOrder + "wipe 0; start 01; run 30s; waits 01; start 2; run 1s; serves",
		"a node that has joined does not wait":  "crash 12; start 1; run 3s; grant; crash 0; run 2s; serves",
	} {
		t.Run(name, func(t *testing.T) {
			forThreeNodes(t, func(s *simulation) {
				w := s.world
				w.usesJournal, w.keepsTokenMark, w.keyUsages = true, true, nil
				w.cfg.Ack, w.cfg.RestartWait = true, replica.DefaultConfig().RestartWait
				w.latency = func() time.Duration { return time.Millisecond }
				startAll(w.nodes)
				w.run(3 * time.Second)
				r := restartScript{simulation: s}
				for step := range strings.SplitSeq(script, "; ") {
					if !r.play(step) {
						s.checker.fail("%q fails", step)
					}
				}
			})
		})
	}
}

type restartScript struct {
	*simulation
	granted []string
}

func (r *restartScript) play(step string) bool {
	verb, arg, _ := strings.Cut(step, " ")
	w, active := r.world, r.activeNodes()
	switch verb {
	case "run":
		d, _ := time.ParseDuration(arg)
		w.run(d)
	case "promote":
		for i := 0; i < 5000 && len(r.activeNodes()) == 0; i++ {
			w.run(time.Millisecond)
		}
		return len(r.activeNodes()) == 1
	case "safe":
		d, _ := time.ParseDuration(arg)
		return r.runWithoutForgetting(d)
	case "slow":
		latency, _ := time.ParseDuration(arg)
		w.onSend = func(_ *process, msg replica.Message) {
			switch msg.(type) {
			case *replica.Fetch, *replica.Offer: // links do not form at a high latency
				w.latency = func() time.Duration { return latency }
			}
		}
	case "strand":
		r.setCutBothWays(0, 1, true)
		r.setCutBothWays(0, 2, true)
		r.submitOnce(w.nodes[0], locks.Command{Op: locks.OpAcquire, Key: []byte("stranded"), Lease: time.Second})
		w.nodes[0].crash()
		w.healAll()
	case "grant":
		key := "restart/" + strconv.Itoa(len(r.granted))
		r.granted = append(r.granted, key)
		return len(active) == 1 && r.submitOnce(active[0], locks.Command{Op: locks.OpAcquire, Key: []byte(key), Lease: time.Hour}).Code == locks.Granted
	case "serves", "forgot":
		return len(active) == 1 && !active[0].machine.Frozen() && (active[0].table.Stats().Held == len(r.granted)) == (verb == "serves")
	case "misses":
		return len(active) == 1 && strings.Contains(active[0].machine.RestartWaitReason(), "(n"+arg+")")
	case "waits":
		waiting := ""
		for _, p := range w.nodes {
			if p.up && strings.Contains(p.node.Active().Problem, "may have a newer journal") {
				waiting += strconv.Itoa(p.rank)
			}
		}
		return len(active) == 0 && waiting == arg
	default:
		r.control(verb, arg)
	}
	return true
}

func (r *restartScript) runWithoutForgetting(d time.Duration) bool {
	const step = 10 * time.Millisecond
	for range d / step {
		r.world.run(step)
		for _, p := range r.activeNodes() {
			if !p.machine.Frozen() && p.table.Stats().Held < len(r.granted) {
				return false
			}
		}
	}
	return true
}

func (r *restartScript) control(verb, ranks string) {
	for _, digit := range ranks {
		switch p := r.world.nodes[digit-'0']; {
		case verb == "start":
			p.start()
		case verb == "pause":
			p.pause()
		case verb == "resume":
			p.resume()
		case verb == "wipe":
			p.journalFile = journalFile{}
		case verb == "stop":
			p.node.BeginLeave()
		case p.up:
			p.crash()
		}
	}
	if verb == "stop" || verb == "crash" {
		r.world.run(2 * time.Second)
	}
}

func (r *restartScript) activeNodes() (active []*process) {
	for _, p := range r.world.nodes {
		if p.up && p.machine.Role() == replica.Active {
			active = append(active, p)
		}
	}
	return active
}
