// Node runs only two DNS lookups at a time, and cannot cancel one. If each dial of a slow name had its own, they would delay
// all other names. So the clients of a process share the pending lookup of a name.

import dns from "node:dns";
import { after, afterRunning, now } from "./clock.js";

/** @typedef {{ address: string, family: number }[]} Found */
/** @typedef {{ all?: boolean, family?: number }} Options */
/** @typedef {(error: Error | null, ...found: any[]) => void} Done */
/** @typedef {(host: string, options: Options, done: Done) => void} Lookup like dns.lookup */

/** Each dead name server delays a lookup by 5 s. */
const LOOKUP_TIMEOUT_MS = 30_000;

/** How long a dial waits for a lookup before it uses the name's last answer. */
const LATE_MS = 250;

/** How long a late answer that differs from the last needs no further lookup. That one may differ again, and so on without end. */
const CURRENT_MS = 1000;

/** @type {Map<string, Promise<Found>>} */
const pending = new Map();

/**
 * @param {string} host
 * @param {Options} options
 * @returns {Promise<Found>}
 */
function resolveShared(host, options) {
  const key = `${host} ${options.family ?? 0}`;
  let lookup = pending.get(key);
  if (!lookup) {
    lookup = new Promise((resolve, reject) => {
      dns.lookup(host, { ...options, all: true }, (error, found) => (error ? reject(error) : resolve(found)));
    }).finally(() => pending.delete(key));
    pending.set(key, lookup);
  }
  return lookup;
}

/**
 * @param {Promise<Found>} answer
 * @param {Options} options
 * @param {Done} done
 */
function deliver(answer, options, done) {
  answer.then((found) => (options.all ? done(null, found) : done(null, found[0]?.address, found[0]?.family)), done);
}

/** @type {Lookup} */
export function sharedLookup(host, options, done) {
  deliver(resolveShared(host, options), options, done);
}

/**
 * Makes a lookup fail after LOOKUP_TIMEOUT_MS.
 *
 * @param {Lookup} lookup
 * @returns {Lookup}
 */
export function withTimeout(lookup) {
  return (host, options, done) => {
    let isLate = false;
    const cancel = afterRunning(LOOKUP_TIMEOUT_MS, () => {
      isLate = true;
      done(new Error(`the lookup of ${host} did not return within ${LOOKUP_TIMEOUT_MS} ms`));
    });
    lookup(host, options, (...answer) => {
      cancel();
      if (!isLate) done(...answer);
    });
  };
}

/**
 * The last answer for each name that one client has dialled. A lookup queues behind the program's own work in Node's thread
 * pool, which can take longer than a lease. A failed lookup deletes the answer: the address may be another server's by now.
 */
export class LastAnswers {
  /** @type {Map<string, Found>} */
  #answers = new Map();
  /** @type {WeakMap<Found, number>} when each late answer came */
  #lateAt = new WeakMap();

  /**
   * Like sharedLookup, but it gives the last answer if the lookup is late.
   *
   * @param {(gone: string[]) => void} onOutdated the late lookup has returned another answer, which lacks these addresses
   * @returns {Lookup}
   */
  lookup(onOutdated) {
    return (host, options, done) => deliver(this.#resolve(host, options, onOutdated), options, done);
  }

  /**
   * @param {string} host
   * @param {Options} options
   * @param {(gone: string[]) => void} onOutdated
   * @returns {Promise<Found>}
   */
  #resolve(host, options, onOutdated) {
    const last = this.#answers.get(host);
    if (last && now() - (this.#lateAt.get(last) ?? -Infinity) < CURRENT_MS) return Promise.resolve(last);
    const fresh = resolveShared(host, options);
    fresh.then((found) => this.#answers.set(host, found), () => this.#answers.delete(host));
    if (!last) return fresh;
    /** @param {Found} found */
    const compare = (found) => {
      const gone = missingFrom(found, last);
      if (gone.length === 0 && missingFrom(last, found).length === 0) return;
      this.#lateAt.set(found, now());
      onOutdated(gone);
    };
    return new Promise((resolve, reject) => {
      const cancel = after(LATE_MS, () => {
        resolve(last);
        fresh.then(compare, () => {});
      });
      fresh.then(resolve, reject).finally(cancel);
    });
  }
}

/**
 * Returns the addresses of `other` that `answer` lacks.
 *
 * @param {Found} answer
 * @param {Found} other
 */
function missingFrom(answer, other) {
  return other.map(({ address }) => address).filter((address) => answer.every((each) => each.address !== address));
}
