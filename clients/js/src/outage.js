import { now } from "./clock.js";
import { warn } from "./warn.js";

/** Warns once per outage, for all calls of a client that wait through it. */
export class OutageLog {
  #warnedAt = -Infinity;
  #hasRecovered = true;

  /** @param {number} time at which a node served */
  served(time) {
    if (time > this.#warnedAt) this.#hasRecovered = true;
  }

  /**
   * @param {number} since when the call began, or was last served. A node may serve other calls while it refuses this one.
   * @param {() => Error} explain
   */
  report(since, explain) {
    if (!this.#hasRecovered || since < this.#warnedAt) return;
    this.#hasRecovered = false;
    this.#warnedAt = now();
    warn(`${explain().message}; still trying`);
  }
}
