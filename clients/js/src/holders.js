// Asks the active node who holds a key, at once or when that changes.

import { now, runningTime } from "./clock.js";
import { closedError } from "./errors.js";
import { NO_ACTIVE_MS, Trip } from "./trip.js";
import { FOLLOW, slotNumbersOf } from "./wire.js";

/** @typedef {import("./core.js").Core} Core */
/** @typedef {import("./wire.js").Reply} Reply */
/** @typedef {import("../index.js").Holders} Holders */

/** How long a node keeps a follower's request while nothing changes. */
const POLL_MS = 25_000;

/** The shortest time between two polls with the same answer. */
const TRY_EVERY_MS = 1000;

/**
 * @param {Core} core
 * @param {string} key
 * @param {AbortSignal | undefined} signal
 * @returns {Promise<Holders>}
 */
export async function holders(core, key, signal) {
  const trip = new Trip(core, { signal, deadline: runningTime() + NO_ACTIVE_MS });
  try {
    return present(await ask(trip, { op: "Q", key }));
  } finally {
    trip.end();
  }
}

/**
 * It asks only while a caller waits, so an iterator that is dropped leaves nothing running; and it waits for one request
 * at a time, so no answer is older than the one before.
 *
 * @param {Core} core
 * @param {string} key
 * @param {AbortSignal | undefined} signal
 * @returns {AsyncIterableIterator<Holders>}
 */
export function follow(core, key, signal) {
  if (core.closing) throw closedError(`follow "${key}"`);
  const stopper = new AbortController();
  const stop = () => stopper.abort();

  async function* changes() {
    for (let cursor = 0n; ; ) {
      signal?.throwIfAborted();
      signal?.addEventListener("abort", stop);
      let reply;
      try {
        reply = await change(core, key, cursor, stopper.signal);
      } catch (error) {
        if (!stopper.signal.aborted && !core.closing) throw error;
      } finally {
        signal?.removeEventListener("abort", stop);
      }
      signal?.throwIfAborted();
      if (!reply) return;
      cursor = reply.cursor ?? 0n;
      yield present(reply);
    }
  }

  const iterator = changes();
  const finish = iterator.return.bind(iterator);
  // A generator would end only after a pending next(), which may wait for ever.
  iterator.return = (value) => {
    stop();
    return finish(value);
  };
  return iterator;
}

/**
 * Resolves once the cursor differs. Outages do not end it.
 *
 * @param {Core} core
 * @param {string} key
 * @param {bigint} after 0 differs from every cursor
 * @param {AbortSignal} signal
 * @returns {Promise<Reply>}
 */
async function change(core, key, after, signal) {
  for (;;) {
    const due = now() + TRY_EVERY_MS;
    const trip = new Trip(core, { signal, patient: true });
    try {
      const reply = await ask(trip, { op: "Q", key, flags: FOLLOW, after, waitMs: after ? POLL_MS : 0 });
      if (reply.cursor !== after) return reply;
      await trip.wait(due - now(), () => {});
    } finally {
      trip.end();
    }
  }
}

/**
 * @param {Trip} trip
 * @param {import("./wire.js").Request & { key: string }} request
 * @returns {Promise<Reply>}
 */
function ask(trip, request) {
  return trip.repeat((connection) => trip.response(connection, connection.send(request, () => {}), request.waitMs));
}

/**
 * @param {Reply} reply
 * @returns {Holders}
 */
function present({ holders = [], total = 0, slots = 0, used = 0, shared = false }) {
  const list = holders.map(({ owner, value, slot, moreSlots = [], token, leaseMs, resource = null }) => ({
    owner, value, slot, token: token > 0n && token <= Number.MAX_SAFE_INTEGER ? Number(token) : null, remainingMs: leaseMs,
    weight: 1 + moreSlots.length, slotNumbers: slotNumbersOf({ slot, moreSlots }), resource,
  }));
  return Object.assign(list, { total, slots, slotsUsed: used || total, shared });
}
