// Locks on several keys, acquired and released as one.

import { acquire, ANSWER_MS } from "./acquire.js";
import { afterRunning, runningTime } from "./clock.js";
import { HoldfastError } from "./errors.js";
import { Lock } from "./lock.js";
import { invalid, readAcquireOptions } from "./options.js";

/** @typedef {import("./core.js").Core} Core */
/** @typedef {import("./hold.js").Hold} Hold */
/** @typedef {import("./options.js").Order} Order */

/** How long an aborted call still waits for its keys to be released. */
const ABORTED_MS = 1000;

/** How many keys are tried together. */
const MAX_AHEAD = 256;

/**
 * Acquires all of the keys or none. While it waits for one it holds only earlier ones, so no cycle can form.
 *
 * @param {Core} core
 * @param {readonly string[]} keys
 * @param {unknown} options
 */
export async function acquireAll(core, keys, options) {
  const orders = readOrders(keys, options);
  // By UTF-8 bytes, as in the other clients. JavaScript's own order differs above U+FFFF.
  const sorted = [...orders].sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)));
  const deadline = runningTime() + (orders[0]?.waitMs ?? 0);
  let isRepeat = false;
  do {
    const holds = await gather(core, sorted, deadline, isRepeat);
    if (holds) return bundle(orders.map((order) => new Lock(/** @type {Hold} */ (holds.get(order)))));
    isRepeat = true;
  } while (runningTime() < deadline);
  throw new HoldfastError("NOT_ACQUIRED", "keys not acquired: one was lost before the last was granted");
}

/**
 * @param {readonly string[]} keys
 * @param {unknown} options
 * @returns {Order[]}
 */
function readOrders(keys, options) {
  if (!Array.isArray(keys)) throw invalid("keys", `a ${typeof keys}; must be an array of strings`, TypeError);
  const orders = keys.map((key) => readAcquireOptions(key, options));
  if (new Set(keys).size < keys.length) throw invalid("keys", "a key is listed twice");
  for (const name of /** @type {const} */ (["ticket", "onContended", "resource"])) {
    if (orders[0]?.[name]) throw invalid(name, "only for a single key", TypeError);
  }
  return orders;
}

/**
 * Acquires the keys in turn and extends them meanwhile.
 *
 * @param {Core} core
 * @param {Order[]} orders
 * @param {number} deadline
 * @param {boolean} isRepeat a node has been reached, so the wait for the first key outlasts an outage, as those for later keys do
 * @returns {Promise<Map<Order, Hold> | null>} null if one was lost on the way; then nothing is held
 */
async function gather(core, orders, deadline, isRepeat) {
  /** @type {Map<Order, Hold>} */
  const holds = new Map();
  const signal = orders[0]?.signal;
  const abandon = () => {
    for (const hold of holds.values()) hold.abandon();
    const keys = new Set(orders.map(({ key }) => key));
    return awaitRollback(core.awaitCleanup(keys), signal);
  };
  try {
    for (let ahead = MAX_AHEAD; holds.size < orders.length;) {
      const order = orders[holds.size];
      const waitMs = Math.max(Math.ceil(deadline - runningTime()), 0);
      holds.set(order, await take(core, { ...order, waitMs }, isRepeat || holds.size > 0));
      const later = orders.slice(holds.size, holds.size + ahead);
      // Two calls that cannot wait could each take one of the keys, and both fail.
      if (later.length < 2 || runningTime() >= deadline) continue;
      const kept = await tryTogether(core, later, deadline);
      kept.forEach((hold, i) => holds.set(later[i], hold));
      ahead = Math.min(2 * kept.length + 2, MAX_AHEAD); // under contention, most of a large batch is released again
    }
  } catch (error) {
    await abandon();
    throw error;
  }
  if ([...holds.values()].some((hold) => !hold.held)) {
    await abandon();
    signal?.throwIfAborted();
    return null;
  }
  for (const [order, hold] of holds) hold.adopt(order);
  return holds;
}

/**
 * @param {Core} core
 * @param {Order} order
 * @param {boolean} [continues] see `acquire`
 */
function take(core, order, continues) {
  return acquire(core, { ...order, gathering: true, onLost: undefined }, { continues });
}

/**
 * Returns the locks before the first key that it does not get. That one is then asked for alone, which reports any error.
 *
 * @param {Core} core
 * @param {Order[]} orders
 * @param {number} deadline
 * @returns {Promise<Hold[]>}
 */
async function tryTogether(core, orders, deadline) {
  const { signal } = orders[0];
  signal?.throwIfAborted();
  const stoppers = orders.map(() => new AbortController()); // Node warns of a signal with many listeners
  const stop = () => stoppers.forEach((stopper) => stopper.abort());
  const stopTimer = afterRunning(deadline + ANSWER_MS - runningTime(), stop);
  signal?.addEventListener("abort", stop);
  const tries = await Promise.all(orders.map((order, i) => take(core, { ...order, waitMs: 0, signal: stoppers[i].signal }).catch(() => null)));
  signal?.removeEventListener("abort", stop);
  stopTimer();
  const stopped = stoppers[0].signal.aborted;
  const kept = stopped ? 0 : [...tries, null].indexOf(null);
  for (const hold of tries.slice(kept)) hold?.abandon();
  if (!stopped) return /** @type {Hold[]} */ (tries.slice(0, kept));
  signal?.throwIfAborted();
  const cause = new HoldfastError("NO_ACTIVE", "no active node: no response");
  throw new HoldfastError("NOT_ACQUIRED", `keys not acquired within the wait: ${cause.message}`, { cause });
}

/**
 * Waits for `rollback`, but no longer than ABORTED_MS after an abort. It then continues in the background.
 *
 * @param {Promise<void>} rollback
 * @param {AbortSignal | undefined} signal
 * @returns {Promise<void>}
 */
function awaitRollback(rollback, signal) {
  return new Promise((resolve) => {
    let stopTimer = () => {};
    const startTimer = () => {
      stopTimer = afterRunning(ABORTED_MS, resolve);
    };
    if (signal?.aborted) startTimer();
    else signal?.addEventListener("abort", startTimer);
    rollback.then(() => {
      signal?.removeEventListener("abort", startTimer);
      stopTimer();
      resolve();
    });
  });
}

/**
 * @param {Lock[]} locks
 * @returns {import("../index.js").Locks}
 */
function bundle(locks) {
  /** @param {{ afterMs?: number }} [options] */
  const release = async (options) => {
    const results = await Promise.allSettled(locks.map((lock) => lock.release(options)));
    const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
    if (errors.length > 0) throw errors.find(({ code }) => code === "LOST") ?? errors[0];
  };
  return /** @type {any} */ (Object.assign([...locks], { release, [Symbol.asyncDispose]: release }));
}
