// Computes until when a lock is known to be held.
//
// An at-least extension never shortens the lease, so it does no harm whenever it arrives. A plain one (a deliberate
// shortening) replaces the lease, and one that is unanswered may arrive after any
// later request. Therefore:
//
// - Sending a plain extension caps `until` at its length from now.
// - A response raises `until` to the sending of its request plus its limit: the shortest of its own length and those of
//   all plain extensions that were unanswered at any time since.
// - A request whose connection dropped, or that is in doubt, stays unanswered for ever.
//
// An extended lock counts as lost at `heldUntil`, a little before `until`, so that its holder can stop while it still has
// the key. A maximum hold can only make that earlier, and does not change the lease.

const MAX_STOP_MS = 5000;

/**
 * How long before the end of a lease an extended lock counts as lost.
 *
 * @param {number} lengthMs
 */
export const stopMs = (lengthMs) => Math.min(lengthMs / 6, MAX_STOP_MS);

/**
 * One sending of an extension.
 *
 * @typedef {object} Extension
 * @property {number} capMs to which it can shorten the lease; Infinity for an at-least extension
 * @property {number} limitMs the most that its response can prove
 */

/** The client's conservative view of one grant's lease. */
export class Lease {
  /** @type {Extension[]} */
  #inFlight = [];
  #droppedMs = Infinity; // the shortest plain extension that will never be answered
  #extended;
  #maxUntil;
  #expiresAt; // `heldUntil` without a maximum hold

  /**
   * @param {number} start
   * @param {number} lengthMs
   * @param {number} maxUntil the end of the maximum hold
   * @param {boolean} extended
   */
  constructor(start, lengthMs, maxUntil, extended) {
    this.until = start + lengthMs;
    /** The length that sets the renewal margin. */
    this.lengthMs = lengthMs;
    this.#maxUntil = maxUntil;
    this.#extended = extended;
    this.#expiresAt = this.#noticeAt;
  }

  /**
   * It goes by the same length as `renewAt`, so a renewal is always due first.
   *
   * @returns {number}
   */
  get #noticeAt() {
    return this.#extended ? this.until - stopMs(this.lengthMs) : this.until;
  }

  get heldUntil() {
    return Math.min(this.#expiresAt, this.#maxUntil);
  }

  /** `until` as the program sees it. */
  get cappedUntil() {
    return Math.min(this.until, this.#maxUntil);
  }

  /**
   * Whether the maximum hold is over, and ended before the lease did.
   *
   * @param {number} time
   */
  hasReachedMaxHold(time) {
    return this.#maxUntil <= Math.min(time, this.#expiresAt);
  }

  /** When an automatic extension is due. */
  get renewAt() {
    return this.until - (this.lengthMs * 2) / 3;
  }

  /** The shortest lease that a request may yet set. */
  get shortestUnansweredMs() {
    return this.#inFlight.reduce((ms, { capMs }) => Math.min(ms, capMs), this.#droppedMs);
  }

  /**
   * Records a request that may yet set the lease, and will not be answered.
   *
   * @param {number} lengthMs 0 for a release
   */
  drop(lengthMs) {
    this.#droppedMs = Math.min(this.#droppedMs, lengthMs);
  }

  /**
   * Records an extension that is about to be sent.
   *
   * @param {number} time
   * @param {number} lengthMs
   * @param {boolean} plain
   * @returns {Extension}
   */
  begin(time, lengthMs, plain) {
    const extension = { capMs: plain ? lengthMs : Infinity, limitMs: Math.min(lengthMs, this.#droppedMs) };
    for (const other of this.#inFlight) {
      extension.limitMs = Math.min(extension.limitMs, other.capMs);
      other.limitMs = Math.min(other.limitMs, extension.capMs);
    }
    this.#inFlight.push(extension);
    if (time + extension.capMs < this.until) {
      this.until = time + lengthMs;
      this.lengthMs = lengthMs;
      this.#expiresAt = this.#noticeAt;
    }
    return extension;
  }

  /**
   * Records the outcome of an extension.
   *
   * @param {Extension} extension
   * @param {import("./connection.js").Answer} answer
   */
  finish(extension, { reply, sent }) {
    this.#inFlight.splice(this.#inFlight.indexOf(extension), 1);
    if (!reply || reply.inDoubt) {
      this.drop(extension.capMs);
    } else if (reply.status === "E") {
      const lengthMs = Math.min(extension.limitMs, reply.leaseMs ?? 0);
      // A response that gains nothing keeps the renewal margin, unless renewal was due: it would be repeated at once.
      if (sent + lengthMs >= this.until || sent >= this.renewAt) this.lengthMs = lengthMs;
      this.until = Math.max(this.until, sent + lengthMs);
      this.#expiresAt = Math.max(this.#expiresAt, this.#noticeAt); // a late response with a long lease must not end the lock
    }
  }
}
