import { now } from "./clock.js";
import { readDelay, readExtension } from "./options.js";

/** A lock that was granted. */
export class Lock {
  #hold;

  /** @param {import("./hold.js").Hold} hold */
  constructor(hold) {
    this.#hold = hold;
    this.key = hold.key;
    /** The fencing token: larger for each later grant of the key. */
    this.token = hold.token;
    /** Its lowest number in a semaphore; null if it has none. */
    this.slot = hold.slot;
    /** All its numbers in a semaphore, in ascending order; empty if it has none. */
    this.slotNumbers = hold.slotNumbers;
    /** The resource that a pool has granted; null for other locks. */
    this.resource = hold.resource;
  }

  /** Whether the lock is surely held, by this machine's monotonic clock. */
  get held() {
    return this.#hold.held;
  }

  /** For how long the lock is surely held if nothing is done, in ms; 0 once it has ended. */
  get remainingMs() {
    return this.held ? Math.max(this.#hold.until - now(), 0) : 0;
  }

  /** Aborts when the lock is released or lost; `signal.reason` is the HoldfastError that says which. */
  get signal() {
    return this.#hold.signal;
  }

  /**
   * Sets the lease to `leaseMs` from now, longer or shorter.
   *
   * @param {number} [leaseMs] default: at least the server's
   * @param {{ signal?: AbortSignal }} [options]
   */
  async extend(leaseMs, options) {
    const extension = readExtension(leaseMs, options);
    await this.#hold.extend(extension.leaseMs, extension.signal);
  }

  /**
   * Gives the lock back; the next in line gets it at once, or after `afterMs`.
   *
   * @param {{ afterMs?: number }} [options]
   */
  release(options) {
    try {
      return this.#hold.release(readDelay(options));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  [Symbol.asyncDispose]() {
    return this.release();
  }
}
