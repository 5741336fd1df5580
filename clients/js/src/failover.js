// How long a call that must not wait for long goes on without an active node. The time for a failover counts once per outage,
// not once per call: otherwise every request of a service would wait it out.

import { now, runningTime } from "./clock.js";

/**
 * How long after the active was lost an operation goes on although nobody can be reached. The next active is there within
 * two seconds as a rule, but it may have been down itself until then, and the second attempt to reconnect comes up to
 * 5.1 s after the loss.
 */
export const FAILOVER_MS = 5500;

/** What a try allows for a fresh connection, beyond the time that the last one took. */
const FRESH_DIAL_MS = 500;

/** The client's clock for the current outage. Its moments are in running time. */
export class Failover {
  /** When the time for a failover ends. */
  endsAt = -Infinity;
  firstWelcomeAt = -Infinity;

  #connectMs = 0;

  /** @param {number} connectMs how long the connection took, with its lookup */
  welcomed(connectMs) {
    this.#connectMs = connectMs;
    if (this.firstWelcomeAt > -Infinity) return;
    this.firstWelcomeAt = runningTime();
    this.restart();
  }

  restart() {
    this.endsAt = runningTime() + FAILOVER_MS;
  }

  get remainingMs() {
    return Math.max(this.endsAt - runningTime(), 0);
  }

  /** How long a try waits for a fresh connection. */
  get allowanceMs() {
    return FRESH_DIAL_MS + this.#connectMs;
  }
}

/** Decides when a try, or a limited wait that has not reached a queue, gives up for lack of an active node. */
export class TryLimit {
  #roster;
  #waitMs;
  #began = runningTime();
  /**
   * When it last asked for fresh dials, on both clocks.
   *
   * @type {{ at: number, running: number } | null}
   */
  #dialled = null;

  /**
   * @param {import("./roster.js").Roster} roster
   * @param {number} waitMs the least that it allows while any node may still respond
   */
  constructor(roster, waitMs) {
    this.#roster = roster;
    this.#waitMs = waitMs;
  }

  /**
   * Asks for fresh dials when the call starts to wait, and again when one allowance is left: the first ones have postponed the
   * regular reconnect, perhaps until after the end.
   *
   * @param {number} since when the call was last without a node that serves, in running time
   * @returns {number} the time until the next check, unless the roster changes first; 0 = give up
   */
  check(since) {
    const roster = this.#roster;
    const { allowanceMs } = roster.failover;
    const time = runningTime();
    const failoverEnd = this.#failoverEnd(since);
    const end = Math.max(failoverEnd, this.#began + Math.max(allowanceMs, this.#waitMs));
    const lastDial = end - allowanceMs;
    if (!this.#dialled || (this.#dialled.running < lastDial && lastDial <= time)) {
      this.#dialled = { at: now(), running: time };
      roster.dialFresh();
    }
    const isOver = time >= end || (time >= failoverEnd && roster.hasFailedSince(this.#dialled.at));
    if (isOver) return roster.untried ? Infinity : 0;
    return Math.min(...[lastDial, failoverEnd, end].filter((moment) => moment > time)) - time;
  }

  /**
   * A node that serves other requests but redirects this one restarts the failover time without end. So while nodes are
   * connected, a call allows for one failover only.
   *
   * @param {number} since
   */
  #failoverEnd(since) {
    const { answering, failover } = this.#roster;
    if (!answering) return failover.endsAt;
    return Math.min(failover.endsAt, Math.max(since, failover.firstWelcomeAt) + FAILOVER_MS);
  }
}
