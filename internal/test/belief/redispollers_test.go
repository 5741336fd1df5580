package belief

import (
	"fmt"
	"time"
)

const (
	numPollers = 100
	// holderDelayLimit allows for a few round trips. One for each poller takes longer.
	holderDelayLimit = 120 * ms
)

// probeRedisPollers holds a key, and extends and releases it behind callers that each want it together
// with a key of their own.
func (w *world) probeRedisPollers(addr string, host int, route string, d *lockedRand) {
	holder, pollers := w.newRedisClient(addr), w.newRedisClient(addr)
	for round := 0; sleep(w.ctx, time.Duration(min(round, 1))*d.durationUpTo(20*sec)); round++ {
		key, began, lease := fmt.Sprintf("polled-%d-%d", host, round), w.now(), probeLease.Milliseconds()
		if w.awaitReply(holder.send(false, "SET", key, "v", "NX", "PX", lease), redisReplyLimit) != redisOK {
			continue
		}
		var polls []*redisCall
		for i := range numPollers {
			own := fmt.Sprint(key, "-", i)
			keys := pick(d, []any{key, own}, []any{own, key})
			polls = append(polls, pollers.send(false, "EVAL", takeScript, 2, keys[0], keys[1], "w", 1000))
		}
		time.Sleep(redisDialDelay) // they arrive first
		call := holder.send(false, "EVAL", pick(d, extendScript, releaseScript), 1, key, "v", lease)
		reply := w.awaitReply(call, redisReplyLimit)
		if reply == "" {
			return
		}
		took, recently := call.writtenAt.Sub(call.sentAt), w.since(began-recoveryTime)
		w.expect(redisHolderServed, anyOf(w.routeRisk(outage, host, route, recently), w.during(failsOver|failsBack|hitsNode, recently)),
			reply == redisOne && took <= holderDelayLimit, "%q gets %s after %v, behind %d pollers", call.command, reply, took, numPollers)
		granted := false
		for _, poll := range polls {
			granted = granted || w.awaitReply(poll, redisReplyLimit) == redisOne
		}
		w.expect(redisRepliesTrue, w.keyRisk(began), !granted, "a poller gets %q, although it arrived before the release", key)
		w.awaitReply(holder.send(false, "DEL", key), redisReplyLimit)
	}
}
