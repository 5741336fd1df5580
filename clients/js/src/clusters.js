// Two clusters would both grant a key. So a client takes no lock through a list of addresses that leads to two.

import { afterRunning } from "./clock.js";
import { areSeparate } from "./identity.js";

/** @typedef {import("./identity.js").Identity} Identity */
/** @typedef {import("./member.js").Member} Member */

/** How long a new client waits for the other listed addresses, beyond the time that its first connection took. */
const COMPARE_MS = 250;

/** The refusal of a welcome. As a member's error, it keeps that node's identity until the next attempt there has ended. */
class TwoClustersError extends Error {
  /**
   * @param {string} message
   * @param {Identity} identity
   */
  constructor(message, identity) {
    super(message);
    this.identity = identity;
  }
}

/** Compares the nodes at the listed addresses. */
export class ClusterCheck {
  /** The comparison at the client's start is over, so that calls may use connections. It stays true. */
  hasPassed;

  #roster;
  #onTimeout;
  /** @type {"unconnected" | "waiting" | "timed out"} */
  #start = "unconnected";

  /**
   * @param {import("./roster.js").Roster} roster
   * @param {number} addresses how many are listed
   * @param {() => void} onTimeout the wait for the other addresses has ended
   */
  constructor(roster, addresses, onTimeout) {
    this.#roster = roster;
    this.#onTimeout = onTimeout;
    this.hasPassed = addresses === 1;
  }

  /** Whether a new client has a connection, and waits for the first attempts at other addresses. */
  get isWaiting() {
    return !this.hasPassed && this.#start === "waiting";
  }

  /** @param {number} connectMs how long the connection took */
  welcomed(connectMs) {
    if (this.hasPassed || this.#start !== "unconnected") return;
    this.#start = "waiting";
    afterRunning(COMPARE_MS + connectMs, () => {
      this.#start = "timed out";
      this.#onTimeout();
    });
  }

  /** Sets `hasPassed` if it is time. */
  update() {
    if (this.hasPassed || this.#start === "unconnected") return;
    const { listedMembers, scouts } = this.#roster;
    const isKnown = listedMembers.every(({ address, connection, error }) => connection || error || scouts.isReported(address.name));
    this.hasPassed = (isKnown || this.#start === "timed out") && !this.conflict;
  }

  /**
   * The error for a node at `member` that is separate from the one at another listed address.
   *
   * @param {Member} member
   * @param {Identity} identity
   * @returns {Error | null}
   */
  compare({ address, followed }, identity) {
    if (followed) return null;
    for (const { address: other, connection, lost } of this.#roster.listedMembers) {
      const known = connection?.identity ?? lost;
      if (!known || other.name === address.name || !areSeparate(identity, known)) continue;
      const { node, cluster } = known;
      return new TwoClustersError(`node "${identity.node}" there and node "${node}" at ${other.name} belong to two clusters ` +
        `(IDs "${identity.cluster}" and "${cluster}"): list the addresses of one cluster only`, identity);
    }
    return null;
  }

  /**
   * The identity of a connection that ends, if it has to count until the next attempt at its address has ended. A failover can
   * end all connections to a cluster, and a refused one must not take its place.
   *
   * @param {Member} member
   * @param {Identity} identity
   */
  identityToKeep(member, identity) {
    return this.conflict && !this.compare(member, identity) ? identity : null;
  }

  /**
   * The refused address and the reason, for as long as the list is refused.
   *
   * @returns {{ member: Member, reason: string } | null}
   */
  get conflict() {
    for (const member of this.#roster.listedMembers) {
      const error = member.error instanceof TwoClustersError && this.compare(member, member.error.identity);
      if (error) return { member, reason: `${member.address.name}: ${error.message}` };
    }
    return null;
  }
}
