import { afterDetached, now } from "./clock.js";

/**
 * The floor of a grant is the end of its `holdAtLeastMs`. Only an explicit release frees the key before that. Floors are kept
 * by token, because they apply to every handle of a grant and outlast them.
 */
export class Floors {
  /** @type {Map<bigint, number>} */
  #times = new Map();

  /**
   * @param {bigint} token
   * @param {number} time on the clock of now()
   */
  raise(token, time) {
    this.#times.set(token, Math.max(time, this.#times.get(token) ?? 0));
    afterDetached(time - now(), () => {
      if (this.#times.get(token) === time) this.#times.delete(token);
    });
  }

  /**
   * @param {bigint} token
   * @returns {number} 0 if the grant has no floor, or it has passed
   */
  remainingMs(token) {
    const time = this.#times.get(token);
    return time === undefined ? 0 : Math.max(Math.ceil(time - now()), 0);
  }

  /**
   * Lengthens an extension that would end before the floor.
   *
   * @param {bigint} token
   * @param {number} leaseMs 0 = the server's default
   * @param {import("./connection.js").Connection} connection
   * @returns {number} the lease to request
   */
  clamp(token, leaseMs, { welcome }) {
    const remainingMs = this.remainingMs(token);
    const wantedMs = leaseMs || welcome.defaultLeaseMs || 0;
    return remainingMs > wantedMs ? remainingMs : leaseMs;
  }
}
