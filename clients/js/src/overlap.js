// A connection attempt may hang for as long as a release is retried, although a new one would succeed. It must not be cut
// short, because a slow link needs that time. So while an urgent request waits for a connection, further attempts start
// beside it, and a try starts one. Other requests start none: the node may be overloaded. Nor does a link with little
// bandwidth: see slowlinks.js.

import { after, now } from "./clock.js";

/** @typedef {import("./connection.js").Connection} Connection */

/**
 * @typedef {object} Attempt
 * @property {(reason: Error) => void} abort ends it; the function that dials sets it
 * @property {boolean} isAbandoned it must not dial again
 * @property {number} began
 */

/**
 * @typedef {object} Attempts
 * @property {(reason: Error) => void} abort ends them all
 * @property {(ageMs: number) => void} overlap starts another if some are pending, and all of those are that old
 */

/** The time between the starts of overlapping attempts. */
const OVERLAP_MS = 1000;

/** Replaces it after the first attempt with TLS, so that a slow link has time to answer. */
const FIRST_TLS_OVERLAP_MS = 2000;

/** One more than tries can start within the time limit of an attempt. */
const MAX_PENDING_ATTEMPTS = 11;

/**
 * Resolves with the connection of the first attempt that succeeds, and ends the others. Rejects when the last one has failed.
 *
 * @param {(attempt: Attempt) => Promise<Connection>} dial makes one attempt
 * @param {object} hooks
 * @param {boolean} hooks.usesTls
 * @param {(attempts: Attempts) => void} hooks.onStart
 * @param {() => boolean} hooks.isUrgent whether a further attempt may start
 * @param {(error: Error) => void} hooks.onFailure the oldest attempt has failed, and others go on. A younger one is not
 * reported, because callers give up after failures.
 * @returns {Promise<Connection>}
 */
export function dialOverlapping(dial, { usesTls, onStart, isUrgent, onFailure }) {
  return new Promise((resolve, reject) => {
    /** @type {Attempt[]} oldest first */
    let pending = [];
    let stopTimer = () => {};
    /**
     * @param {Attempt[]} attempts
     * @param {Error} reason
     */
    const abandon = (attempts, reason) => {
      stopTimer();
      pending = [];
      for (const attempt of attempts) {
        attempt.isAbandoned = true;
        attempt.abort(reason);
      }
    };
    /**
     * @param {Attempt} attempt
     * @param {Connection} connection
     */
    const succeeded = (attempt, connection) => {
      const reason = new Error("the attempt is not needed any more");
      if (attempt.isAbandoned) return connection.end(reason);
      abandon(pending.filter((other) => other !== attempt), reason);
      resolve(connection);
    };
    /**
     * @param {Attempt} attempt
     * @param {Error} error
     */
    const failed = (attempt, error) => {
      if (attempt.isAbandoned) return;
      const wasOldest = attempt === pending[0];
      pending = pending.filter((other) => other !== attempt);
      if (pending.length === 0) {
        stopTimer();
        reject(error);
      } else if (wasOldest) {
        onFailure(error);
      }
    };
    const start = () => {
      /** @type {Attempt} */
      const attempt = { abort() {}, isAbandoned: false, began: now() };
      pending.push(attempt);
      dial(attempt).then((connection) => succeeded(attempt, connection), (error) => failed(attempt, error));
    };
    const tick = () => {
      if (isUrgent() && pending.length < MAX_PENDING_ATTEMPTS) start();
      stopTimer = after(OVERLAP_MS, tick);
    };
    onStart({
      abort(reason) {
        abandon(pending, reason);
        reject(reason);
      },
      overlap(ageMs) {
        const newest = pending.at(-1);
        if (newest && now() - newest.began >= ageMs && pending.length < MAX_PENDING_ATTEMPTS) start();
      },
    });
    start();
    stopTimer = after(usesTls ? FIRST_TLS_OVERLAP_MS : OVERLAP_MS, tick);
  });
}
