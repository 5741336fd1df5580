// A server that does not know a lock, such as one that has restarted without a journal, can grant its key to the same client
// again. That proves the loss of the earlier lock. Two grants of a semaphore are not compared, nor those of different
// resources of a pool.

import { Registry } from "./registry.js";

/** @typedef {import("./hold.js").Hold} Hold */

/** The held locks by key. Those of one key do not conflict, so a grant that fits one of them fits all. */
export class KeyIndex {
  /** @type {Registry<string, Set<Hold>>} */
  #holds = new Registry();

  /** @param {Hold} hold */
  add(hold) {
    const holds = this.#holds.get(hold.key) ?? new Set();
    this.#holds.set(hold.key, holds.add(hold));
  }

  /** @param {Hold} hold */
  remove(hold) {
    const holds = this.#holds.get(hold.key);
    holds?.delete(hold);
    if (holds?.size === 0) this.#holds.delete(hold.key);
  }

  /**
   * Whether a conflicting lock with a lower token is held, so that the notice of its loss may be in flight.
   *
   * @param {import("./options.js").Order} order
   * @param {number} token
   * @param {string | undefined} resource
   * @returns {boolean}
   */
  expectsNotice(order, token, resource) {
    return this.#holds.has(order.key) && this.#conflicts(order, token, resource).some((old) => old.token < token);
  }

  /**
   * Ends the locks that conflict with a new grant, unless that grant is the earlier one, and was overtaken on another
   * connection. A lower token alone does not show that, because another server's can be lower.
   *
   * @param {import("./options.js").Order} order
   * @param {number} token
   * @param {string | undefined} resource
   * @param {number} notBefore the earliest time at which the node can have responded
   * @returns {boolean} whether the grant may be used
   */
  displace(order, token, resource, notBefore) {
    const conflicts = this.#conflicts(order, token, resource);
    if (conflicts.some((old) => token < old.token && notBefore <= old.received)) return false;
    for (const old of conflicts) old.lose("denied");
    return true;
  }

  /**
   * @param {import("./options.js").Order} order
   * @param {number} token
   * @param {string | undefined} resource
   * @returns {Hold[]}
   */
  #conflicts(order, token, resource) {
    const conflicts = [];
    for (const old of this.#holds.get(order.key) ?? []) {
      if (resource && old.resource && resource !== old.resource) continue;
      if (old.canShareKeyWith(order, token)) break;
      if (old.held) conflicts.push(old); // an expiry keeps its own reason
    }
    return conflicts;
  }
}
