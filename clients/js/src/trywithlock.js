// tryWithLock, which index.d.ts documents. The outcome depends on the step that failed and on this grant's state, because
// an error from the work may be about another lock.

import { acquire } from "./acquire.js";
import { isPortError } from "./dial.js";
import { closedError, HoldfastError } from "./errors.js";
import { Lock } from "./lock.js";
import { invalid } from "./options.js";
import { PASSING } from "./trip.js";
import { warn } from "./warn.js";

/** @typedef {import("./core.js").Core} Core */
/** @typedef {import("./hold.js").Hold} Hold */
/** @typedef {import("./options.js").Order} Order */
/** @typedef {import("../index.js").TryWithLockResult<any>} Result */

/** The key of the client's method behind tryWithLock. Other copies and versions of the package call it, so keep its signature. */
export const TRY_WITH_LOCK = Symbol.for("holdfast.tryWithLock");

/**
 * @param {any} client
 * @param {string} key
 * @param {...any} rest [options,] work
 * @returns {Promise<Result>}
 */
export async function tryWithLock(client, key, ...rest) {
  if (typeof client?.[TRY_WITH_LOCK] !== "function") throw invalid("client", "must be a Client of holdfast 0.2.4 or later", TypeError);
  return client[TRY_WITH_LOCK](key, ...rest);
}

/**
 * @param {Core} core
 * @param {Order} order
 * @param {(lock: Lock) => unknown} work
 * @returns {Promise<Result>}
 */
export async function acquireAndRun(core, order, work) {
  let hold;
  try {
    hold = await acquire(core, order);
    if (order.holdAtLeastMs > 0) await hold.setFloor();
    if (core.closing) throw closedError(`acquire "${order.key}"`);
    if (!hold.held) throw hold.ended;
  } catch (error) {
    if (core.closing) hold?.abandon(); // only background releases are still sent
    else if (hold) await release(core, hold);
    order.signal?.throwIfAborted(); // its reason may be the error of another lock
    const result = notStarted(order.key, /** @type {HoldfastError} */ (error));
    if (hold?.lost) hold.warnOfLoss(/** @type {HoldfastError} */ (result.error));
    else if (result.outcome === "unavailable") warn(`"${order.key}": unavailable: ${result.error.message}`); // the caller may ignore the result
    return result;
  }
  hold.follow(order.signal);
  return run(core, hold, work);
}

/**
 * Classifies an error from before the work. Throws it if it is a refusal.
 *
 * @param {string} key
 * @param {HoldfastError} error
 * @returns {Result}
 */
function notStarted(key, error) {
  const { code, cause, serverCode = 0 } = error;
  if (isPortError(cause)) throw error;
  if (code === "NOT_ACQUIRED") return failure(cause ? "unavailable" : "busy", error);
  if (code === "NO_ACTIVE" || PASSING.includes(serverCode)) return failure("unavailable", error);
  if (code !== "LOST" && code !== "RELEASED") throw error;
  // LOST would suggest that the work has run.
  const message = `"${key}" not acquired: ${error.message}`;
  return failure("unavailable", new HoldfastError("NOT_ACQUIRED", message, { cause: error, key }));
}

/**
 * @param {Core} core
 * @param {Hold} hold
 * @param {(lock: Lock) => unknown} work
 * @returns {Promise<Result>}
 */
async function run(core, hold, work) {
  /** @type {unknown} */
  let value;
  core.enter(); // keeps the process alive
  try {
    value = await work(new Lock(hold));
  } catch (error) {
    const loss = await release(core, hold);
    if (loss) hold.warnOfLoss(loss);
    if (loss && reportsLoss(error, hold)) return failure("lost", loss);
    throw error;
  } finally {
    core.leave();
  }
  const loss = await release(core, hold);
  if (loss) hold.warnOfLoss(loss);
  return loss ? failure("lost", loss) : { outcome: "done", error: null, get: () => value };
}

/**
 * Frees the key at its floor. After the work's own release, it waits for that, or repeats it if it has failed.
 *
 * @param {Core} core
 * @param {Hold} hold
 * @returns {Promise<HoldfastError | null>} the loss, if the grant had ended before
 */
async function release(core, hold) {
  if (core.closing) hold.lose("closed");
  try {
    await hold.release(hold.held ? core.floors.remainingMs(BigInt(hold.token)) : undefined);
  } catch (thrown) {
    const error = /** @type {HoldfastError} */ (thrown);
    if (error.code === "LOST") return error;
    core.abandoned(hold.key, error);
  }
  return null;
}

/**
 * Whether the work's error only reports the loss of this grant. Node wraps the reason of a signal in an AbortError.
 *
 * @param {any} error
 * @param {Hold} hold
 * @returns {boolean}
 */
export function reportsLoss(error, { key, token }) {
  const reason = error?.name === "AbortError" ? error.cause : error;
  return reason?.code === "LOST" && reason.key === key && reason.token === token;
}

/**
 * @param {"busy" | "unavailable" | "lost"} outcome
 * @param {HoldfastError} error
 * @returns {Result}
 */
function failure(outcome, error) {
  return {
    outcome,
    error: /** @type {import("../index.js").HoldfastError} */ (error),
    get() {
      throw error;
    },
  };
}
