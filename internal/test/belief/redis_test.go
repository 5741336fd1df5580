package belief

import (
	"fmt"
	"slices"
	"time"

	"holdfast/cmd/holdfast/clitest"
)

const (
	redisPrefix    = "redis/"
	redisPort      = 6380
	firstProxyHost = firstProgramHost + 2
	numProxies     = 2
	programsEach   = 3 // for each proxy
)

// redisKeys have the names of lockKeys, so that the taps treat them alike.
var redisKeys = lockKeys[:2]

// storedKey returns the Holdfast key of a Redis key.
func storedKey(key string) string { return redisPrefix + "0/" + key }

// Each script takes a value and, except for the last, a TTL. Its first line names it in traces.
const (
	// takeScript also succeeds for keys that already have the value.
	takeScript = `-- take
for _, k in ipairs(KEYS) do local v = redis.call('get', k) if v and v ~= ARGV[1] then return 0 end end
for _, k in ipairs(KEYS) do redis.call('set', k, ARGV[1], 'px', ARGV[2]) end return 1`
	extendScript = `-- extend
for _, k in ipairs(KEYS) do if redis.call('get', k) ~= ARGV[1] then return 0 end end
for _, k in ipairs(KEYS) do redis.call('pexpire', k, ARGV[2]) end return 1`
	releaseScript = `-- release
local n = 0
for _, k in ipairs(KEYS) do if redis.call('get', k) == ARGV[1] then n = n + redis.call('del', k) end end return n`
)

func (w *world) isProxyHost(host int) bool {
	return w.on("via-redis") && firstProxyHost <= host && host < firstProxyHost+numProxies
}

// startRedis starts the proxies, and their programs and probes.
func (w *world) startRedis(d *lockedRand) {
	var addrs []string
	for i := range numProxies {
		route := w.randomRoute(d)
		addr := w.startProxy(firstProxyHost+i, route, d)
		addrs = append(addrs, addr)
		w.spawn(d, func(d *lockedRand) { w.probeProxy(addr, firstProxyHost+i, route, d) })
		w.spawn(d, func(d *lockedRand) { w.probeRedisOrder(addr, d) })
		w.spawn(d, func(d *lockedRand) { w.probeRedisLeases(addr, d) })
		if w.on("redis-pollers") {
			w.spawn(d, func(d *lockedRand) { w.probeRedisPollers(addr, firstProxyHost+i, route, d) })
		}
	}
	if w.on("plain-del") {
		w.spawn(d, func(d *lockedRand) { w.probeLateDel(addrs, d) })
	}
	var clients []*redisClient
	for id := range numProxies * programsEach {
		if clients == nil || !w.on("shared-connections") {
			clients = nil
			for _, addr := range addrs {
				clients = append(clients, w.newRedisClient(addr))
			}
		}
		p := redisProgram{w, id, d.fork(), clients, map[string]redisRelease{}}
		w.wg.Go(func() {
			for n := 1; sleep(w.ctx, p.rand.durationUpTo(pick(p.rand, 0, 2*sec))); n++ {
				p.runJob(n)
			}
		})
	}
}

// startProxy starts a proxy that reaches the nodes from host, and returns its address. That is on
// another host, because a program and its proxy have no faults between them.
func (w *world) startProxy(host int, route string, d *lockedRand) (addr string) {
	c, l := w.connect(host, route, d), w.listen(endpoint{w.newHost(), redisPort}, nil)
	w.wg.Go(func() {
		defer c.Close()
		clitest.NewRedisProxy(clitest.RedisConfig{Prefix: redisPrefix, MaxConnections: 1024}, c).Serve(w.ctx, l)
	})
	return l.at.String()
}

// redisProgram is one goroutine that takes locks as a Redis library does.
type redisProgram struct {
	*world
	id       int
	rand     *lockedRand
	clients  []*redisClient          // one for each proxy
	releases map[string]redisRelease // by key
}

// redisRelease lasts from the last release of a key that succeeded to the last that was sent.
type redisRelease struct {
	span
	expiresAt time.Duration // the grant has ended by then, even if the release was lost
}

// redisJob is one use of a lock.
type redisJob struct {
	redisProgram
	number  uint64 // unique in the history; it stands in for the token, which Redis replies lack
	keys    []string
	value   string
	ttl     time.Duration
	longest time.Duration // of its TTLs
	mixed   bool          // its extensions have other TTLs

	beganAt     time.Duration
	adopted     []span    // the releases of earlier jobs, if it may have taken over the grant of one
	from, until time.Time // the lease that it relies on; from is zero if there is none
}

func randomTTL(d *lockedRand) time.Duration { return pick(d, 300*ms, randomLease(d), randomLease(d)) }

func (p redisProgram) runJob(n int) {
	d := p.rand
	j := &redisJob{
		redisProgram: p, number: uint64(n*100 + p.id), keys: []string{pick(d, redisKeys...)}, value: fmt.Sprint("r", p.id),
		beganAt: p.now(), ttl: randomTTL(d), mixed: d.chance(p.number("mixed-lease-percent")),
	}
	if !p.on("reused-values") {
		j.value += fmt.Sprint("-", n)
	}
	if p.on("multi-key") && d.chance(15) {
		j.keys = redisKeys
	}
	for j.acquire(); !j.from.IsZero() && j.work(500*ms) && d.chance(60); {
		j.extend()
	}
	if j.mayUsePlainDel() && !j.from.IsZero() && time.Until(j.until) > plainDelMargin && d.chance(70) {
		sleep(j.ctx, min(pick(d, 0, 4*sec), time.Until(j.until)-plainDelMargin-d.durationUpTo(sec)))
		j.releaseUnconditionally()
		return
	}
	j.work(pick(d, 0, 100*ms, sec, 6*sec))
	j.release()
}

// work waits for a random time within the lease, and reports whether some of the lease is left.
func (j *redisJob) work(limit time.Duration) bool {
	return sleep(j.ctx, min(j.rand.durationUpTo(limit), time.Until(j.until))) && time.Until(j.until) > 0
}

// do sends a command. Without a reply in time, the program closes the connection, or else goes on
// and so pipelines its next command.
func (j *redisJob) do(args ...any) (call *redisCall, reply string) {
	d, proxy := j.rand, j.id%numProxies
	if !j.staysAtOneProxy() {
		proxy = int(d.intN(numProxies))
	}
	halfClose := d.chance(5)
	call = j.clients[proxy].send(halfClose, args...)
	reply = j.awaitReply(call, pick(d, d.durationUpTo(10*ms), d.durationUpTo(2*sec), redisReplyLimit, redisReplyLimit))
	if halfClose && reply != "" || reply == "" && d.chance(40) {
		call.conn.abandon()
	}
	return call, reply
}

// staysAtOneProxy reports whether a command that is late at one proxy could undo one at the other, since
// they share no order.
func (j *redisJob) staysAtOneProxy() bool { return j.mixed || j.on("reused-values") }

// doEither runs a script, or sometimes a command that does the same for one key.
func (j *redisJob) doEither(script string, ttl time.Duration, command ...any) (*redisCall, string) {
	if len(j.keys) == 1 && j.rand.chance(50) {
		return j.do(command...)
	}
	args := []any{"EVAL", script, len(j.keys)}
	for _, key := range j.keys {
		args = append(args, key)
	}
	return j.do(append(args, j.value, ttl.Milliseconds())...)
}

func isRedisSuccess(reply string) bool { return reply == redisOK || reply == redisOne }

// acquire tries a few times. If the value is unique, finding it in the key shows that an earlier try
// has succeeded.
func (j *redisJob) acquire() {
	began := time.Now()
	for range 3 {
		call, reply := j.doEither(takeScript, j.ttl, "SET", j.keys[0], j.value, "NX", "PX", j.ttl.Milliseconds())
		if isRedisSuccess(reply) {
			j.from, j.until = call.writtenAt, call.sentAt.Add(j.ttl)
			for _, key := range j.keys {
				if r := j.releases[key]; reply == redisOne && j.on("reused-values") && call.sentAt.Sub(j.began) < r.expiresAt {
					j.adopted = append(j.adopted, r.span)
				}
			}
			return
		}
		if (reply == "" || isRedisError(reply)) && len(j.keys) == 1 && !j.on("reused-values") && j.rand.chance(50) {
			if _, reply = j.do("GET", j.keys[0]); reply == "$"+j.value && time.Since(began) < j.ttl {
				j.from, j.until = time.Now(), began.Add(j.ttl)
				return
			}
		}
		sleep(j.ctx, j.rand.durationUpTo(pick(j.rand, 0, sec)))
	}
}

func (j *redisJob) extend() {
	ttl := j.ttl
	if j.mixed {
		ttl = randomTTL(j.rand)
		j.longest = max(j.longest, ttl)
	}
	j.limitLease(ttl)
	call, reply := j.doEither(extendScript, ttl, "SET", j.keys[0], j.value, "IFEQ", j.value, "PX", ttl.Milliseconds())
	if j.checkStillHeld(call, reply); isRedisSuccess(reply) {
		j.recordHold()
		j.from, j.until = call.writtenAt, call.sentAt.Add(ttl)
	}
}

// release also follows an acquire that has failed, as in most libraries.
func (j *redisJob) release() {
	j.recordHold()
	began := j.now()
	_, reply := j.doEither(releaseScript, 0, "DELIFEQ", j.keys[0], j.value)
	for _, key := range j.keys {
		s := j.since(began)
		if reply == "" || isRedisError(reply) {
			if s.from = j.beganAt; j.beganAt < j.releases[key].expiresAt {
				s.from = j.releases[key].from
			}
		}
		const expiryDelay = 2 * sec // after a promotion
		j.releases[key] = redisRelease{s, max(j.releases[key].expiresAt, s.to+max(j.ttl, j.longest)+failoverTime+expiryDelay)}
	}
}

// plainDelMargin is the least that is left of a lease when a program sends a plain DEL. It covers the way
// to the proxy, and the doubt about the age of a grant that the manual states.
const plainDelMargin = 280 * ms

func (j *redisJob) mayUsePlainDel() bool {
	return j.on("plain-del") && j.isLossless() && (!j.on("shared-connections") || j.staysAtOneProxy())
}

func (j *redisJob) releaseUnconditionally() {
	j.recordHold()
	args := []any{"DEL"}
	for _, key := range j.keys {
		args = append(args, key)
	}
	j.do(args...)
}

// limitLease allows for a command that may shorten the lease as soon as it is sent.
func (j *redisJob) limitLease(left time.Duration) {
	j.until = slices.MinFunc([]time.Time{j.until, time.Now().Add(left)}, time.Time.Compare)
}

// checkStillHeld fails if reply denies a lock whose lease has not expired.
func (j *redisJob) checkStillHeld(call *redisCall, reply string) {
	var left time.Duration
	if reply == redisZero || reply == redisNil { // without a reply, the proxy may be setting writtenAt just now
		left = j.until.Sub(call.writtenAt)
	}
	j.expect(redisRepliesTrue, j.risk(), left <= 0, "%s has lost %v, %v before its TTL ends", j.value, j.keys, left)
}

// risk is that of the job's replies. If an earlier release was lost, so may have been the next holder's grant.
func (j *redisJob) risk() risk {
	return anyOf(j.keyRisk(j.beganAt), j.during(losesAnswers, j.adopted...))
}

// keyRisk returns the risk of a reply about a Redis key that has been in use since began.
func (w *world) keyRisk(began time.Duration) risk {
	return w.during(losesAll|losesAnswers|splits, w.since(began))
}

// recordHold ends the current hold. It includes the instant of its reply, even if the TTL had passed by then.
func (j *redisJob) recordHold() {
	if j.from.IsZero() {
		return
	}
	j.limitLease(0)
	to := slices.MaxFunc([]time.Time{j.from, j.until}, time.Time.Compare)
	j.withLock(func() {
		j.logLocked("%s has held %v from %v to %v", j.value, j.keys, j.from.Sub(j.began), to.Sub(j.began))
		for _, key := range j.keys {
			life := j.since(j.beganAt)
			r := anyOf(j.claimRisk(storedKey(key), life, life), j.during(losesAnswers, j.adopted...))
			j.holds = append(j.holds, recordedHold{Hold{Holder: j.value, Key: storedKey(key), Token: j.number, From: j.from, To: to}, r})
		}
	})
}
